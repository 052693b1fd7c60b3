import com.fasterxml.jackson.databind.ObjectMapper;
import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.ByteArrayOutputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.Struct;

/**
 * Writes keys and values in the framing of Confluent's AvroConverter. Apicurio's AvroData
 * maps the types and Apache's library encodes them; the registration and the prefix are done here.
 */
class AvroFeed {
    private final String registry;
    private final AvroData data = new AvroData(100);
    private final ObjectMapper json = new ObjectMapper();
    private final Map<String, Integer> ids = new HashMap<>();

    AvroFeed(String registry) {
        this.registry = registry;
    }

    byte[] convert(String subject, Schema schema, Object value) {
        if (value == null) {
            return null;
        }
        try {
            org.apache.avro.Schema avro = data.fromConnectSchema(schema);
            Object datum = data.fromConnectData(schema, value);
            restoreNulls(value, datum);
            ByteArrayOutputStream out = new ByteArrayOutputStream();
            out.write(ByteBuffer.allocate(5).put((byte) 0).putInt(register(subject, avro.toString())).array());
            new GenericDatumWriter<>(avro).write(datum, EncoderFactory.get().directBinaryEncoder(out, null));
            return out.toByteArray();
        } catch (Exception e) {
            e.printStackTrace();
            throw new IllegalStateException(e);
        }
    }

    /** AvroData replaces a null with its column's default, and has no option against that. */
    private static void restoreNulls(Object value, Object datum) {
        if (value instanceof Struct struct && datum instanceof GenericRecord record) {
            for (Field field : struct.schema().fields()) {
                Object member = struct.getWithoutDefault(field.name());
                if (member == null && field.schema().isOptional()) {
                    record.put(field.index(), null);
                }
                restoreNulls(member, record.get(field.index()));
            }
        }
    }

    private int register(String subject, String schema) throws Exception {
        if (!ids.containsKey(subject + schema)) {
            send("PUT", "/config/" + subject, Map.of("compatibility", "NONE")); // routing merges tables
            ids.put(subject + schema, json.readTree(send("POST", "/subjects/" + subject + "/versions", Map.of("schema", schema))).get("id").asInt());
        }
        return ids.get(subject + schema);
    }

    private String send(String method, String path, Map<String, String> body) throws Exception {
        HttpRequest request = HttpRequest.newBuilder(URI.create(registry + path))
                .header("Content-Type", "application/vnd.schemaregistry.v1+json")
                .method(method, HttpRequest.BodyPublishers.ofString(json.writeValueAsString(body)))
                .build();
        HttpResponse<String> response = HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IllegalStateException(path + ": " + response.body());
        }
        return response.body();
    }
}
