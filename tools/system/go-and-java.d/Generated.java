import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.DefaultApi;
import org.openapitools.client.model.AtomicCommand;
import org.openapitools.client.model.AtomicRequest;
import org.openapitools.client.model.CounterAddRequest;
import org.openapitools.client.model.LedgerAddRequest;
import org.openapitools.client.model.LedgerReserveFailure;
import org.openapitools.client.model.LedgerReserveRequest;

/** Uses a generated client against the node whose URL is the argument, and prints what it has read. */
public class Generated {
    public static void main(String[] args) throws Exception {
        var client = new ApiClient();
        client.updateBaseUri(args[0]);
        var api = new DefaultApi(client);
        var id = "credit:java";

        api.ledgerAdd(id, new LedgerAddRequest().by(9_000_000_000L), null, "top-up", null);
        System.out.println("balance " + api.ledgerState(id, null, null, null).getState().getBalance());

        var reservation = new LedgerReserveRequest().hold("call-1").by(-4_600_000_000L).min(0L);
        var hold = api.ledgerReserve(id, reservation, null, "call-1", null).getReply();
        System.out.println("held " + hold.getHeld() + " " + (hold.getUntil() > System.currentTimeMillis()));

        try {
            api.ledgerReserve(id, reservation.hold("call-2"), null, "call-2", null);
        } catch (ApiException error) {
            if (error.getCode() != 422) throw error;
            var failure = client.getObjectMapper().readValue(error.getResponseBody(), LedgerReserveFailure.class);
            var refusal = failure.getError().getRefusal();
            System.out.println("refused " + refusal.getReason() + " " + refusal.getAvailable());
            var newer = error.getResponseBody().replace("\"reason\":\"limit\"", "\"reason\":\"new\"");
            refusal = client.getObjectMapper().readValue(newer, LedgerReserveFailure.class).getError().getRefusal();
            System.out.println("unknown reason " + refusal.getAvailable());
        }

        var first = api.ledgerHoldsGet(id, null, null).getReply().getHolds();
        var rest = api.ledgerHoldsGet(id, null, "call-1").getReply().getHolds();
        System.out.println("holds " + first.size() + " " + rest.size());

        var event = api.ledgerEvents(id, null, null, null).getEvents().get(1).getData();
        System.out.println("event " + event.getHold() + " " + event.getEstimate());
        System.out.println("sum " + api.ledgerAggregate("balance", null, null, null, null, id).getSum());
        System.out.println("listed " + api.ledgerList(null, null, id, null, null, null).getEntities().size());

        var add = new AtomicCommand().id("usage:@java").command("add").payload(new CounterAddRequest().by(4_500_000_000L));
        var call = new AtomicRequest().kind("counter").addCommandsItem(add);
        System.out.println("atomic " + api.atomic(call, null, "call-3").getResults().get(0).getReply());
    }
}
