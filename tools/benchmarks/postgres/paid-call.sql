-- Two transactions and two round trips, under a name of about 20 characters.
\set customer random(1, :keys)
\set call random(1000000000000000000, 9000000000000000000)
SELECT reserve(:call::text, :customer, 100);
SELECT settle(:call::text, 37);
