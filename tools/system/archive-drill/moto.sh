# shellcheck shell=bash
# moto, with TLS, a session token and the bucket in the path. It keeps objects in memory, so while it is away it is only
# stopped: requests time out, and take effect when it is back.

export AWS_ENDPOINT_URL=https://127.0.0.1:5000 AWS_CA_BUNDLE=$PWD/store.pem AWS_REGION=eu-west-1

start_store() {
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=store -addext subjectAltName=IP:127.0.0.1 \
        -keyout store.key -out store.pem 2>store.log
    # It checks signatures and permissions after the four requests below.
    INITIAL_NO_AUTH_ACTION_COUNT=4 python3 - --port 5000 --ssl-cert store.pem --ssl-key store.key >>store.log 2>&1 <<'END' &
import threading
from moto.s3.responses import S3Response
from moto.server import main

# moto checks If-None-Match and stores the object in two steps, so several writers of one name could succeed.
lock, put_object = threading.Lock(), S3Response.put_object

def put_alone(response: S3Response) -> object:
    with lock:
        return put_object(response)

S3Response.put_object = put_alone
main()
END
    store=$!
    disown
    within 90 grep -q "Running on" store.log
    python3 - >keys <<'END'
import json
import boto3

def policy(**statement: object) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})

session = boto3.Session("any", "any", region_name="eu-west-1")
session.client("s3").create_bucket(Bucket="backups", CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
iam = session.client("iam")
role = iam.create_role(RoleName="archiver", AssumeRolePolicyDocument=policy(Principal="*", Action="sts:AssumeRole"))
actions = ["s3:PutObject", "s3:GetObject", "s3:ListBucket", "s3:DeleteObject"]
iam.put_role_policy(RoleName="archiver", PolicyName="archive", PolicyDocument=policy(Action=actions, Resource="*"))
keys = session.client("sts").assume_role(RoleArn=role["Role"]["Arn"], RoleSessionName="drill")["Credentials"]
print(keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"])
END
    read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN <keys
    export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN
}

store_away() { kill -STOP "$store"; }
store_back() { kill -CONT "$store"; }
