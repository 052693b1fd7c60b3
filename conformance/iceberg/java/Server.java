import com.fasterxml.jackson.annotation.JsonAutoDetect.Visibility;
import com.fasterxml.jackson.annotation.PropertyAccessor;
import com.fasterxml.jackson.core.JacksonException;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.Executors;
import org.apache.iceberg.BaseTable;
import org.apache.iceberg.StaticTableOperations;
import org.apache.iceberg.Table;
import org.apache.iceberg.catalog.Namespace;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.inmemory.InMemoryCatalog;
import org.apache.iceberg.rest.CatalogHandlers;
import org.apache.iceberg.rest.RESTCatalogProperties.SnapshotMode;
import org.apache.iceberg.rest.RESTRequest;
import org.apache.iceberg.rest.RESTSerializers;
import org.apache.iceberg.rest.requests.CreateNamespaceRequest;
import org.apache.iceberg.rest.requests.CreateTableRequest;
import org.apache.iceberg.rest.requests.RegisterTableRequest;
import org.apache.iceberg.rest.requests.RenameTableRequest;
import org.apache.iceberg.rest.requests.UpdateTableRequest;

/**
 * A REST catalog whose requests Iceberg's own code parses, validates and commits. Two further routes
 * of a table, scan and audit, read it with Iceberg's library. The arguments are a port and the store's URL.
 */
public final class Server {
  private final InMemoryCatalog catalog = new InMemoryCatalog();
  private final ObjectMapper json = new ObjectMapper()
      .setVisibility(PropertyAccessor.FIELD, Visibility.ANY)
      .setPropertyNamingStrategy(PropertyNamingStrategies.KEBAB_CASE);
  private final PublicBucket files;

  private Server(String store) {
    files = new PublicBucket(store);
    catalog.initialize("test", Map.of("warehouse", "s3://lake"));
    RESTSerializers.registerAll(json);
  }

  public static void main(String[] args) throws IOException {
    Server server = new Server(args[1]);
    HttpServer http = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])), 0);
    http.createContext("/v1/", server::serve);
    http.setExecutor(Executors.newCachedThreadPool());
    http.start();
  }

  private void serve(HttpExchange exchange) throws IOException {
    int status = 200;
    Object answer;
    try {
      String body = new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8);
      answer = route(exchange.getRequestMethod(), exchange.getRequestURI().getRawPath(), body);
    } catch (IOException | RuntimeException | LinkageError e) {
      status = statusOf(e);
      answer = Map.of("error", Map.of("code", status, "type", e.getClass().getSimpleName(), "message", String.valueOf(e.getMessage())));
      if (status == 500) {
        e.printStackTrace();
      }
    }
    try (exchange) {
      if (exchange.getRequestMethod().equals("HEAD")) {
        exchange.sendResponseHeaders(status == 200 ? 204 : status, -1);
        return;
      }
      byte[] bytes = answer instanceof byte[] raw ? raw : json.writeValueAsBytes(answer);
      exchange.sendResponseHeaders(status, bytes.length);
      exchange.getResponseBody().write(bytes);
    }
  }

  private Object route(String method, String path, String body) throws IOException {
    String[] parts = path.split("/");
    Namespace space = parts.length > 4 ? Namespace.of(decode(parts[4]).split("\u001f")) : null;
    TableIdentifier table = parts.length > 6 ? TableIdentifier.of(space, decode(parts[6])) : null;
    return switch (method.replace("HEAD", "GET") + " " + path.replaceAll("/(namespaces|tables)/[^/]+", "/$1/*")) {
      case "GET /v1/config" -> Map.of("defaults", Map.of(), "overrides", Map.of("prefix", "main"));
      case "POST /v1/main/namespaces" -> CatalogHandlers.createNamespace(catalog, parse(body, CreateNamespaceRequest.class));
      case "GET /v1/main/namespaces/*" -> CatalogHandlers.loadNamespace(catalog, space);
      case "POST /v1/main/namespaces/*/register" -> CatalogHandlers.registerTable(catalog, space, parse(body, RegisterTableRequest.class));
      case "POST /v1/main/namespaces/*/tables" -> CatalogHandlers.createTable(catalog, space, parse(body, CreateTableRequest.class));
      case "GET /v1/main/namespaces/*/tables/*" -> CatalogHandlers.loadTable(catalog, table, SnapshotMode.ALL);
      case "POST /v1/main/namespaces/*/tables/*" -> CatalogHandlers.updateTable(catalog, table, parse(body, UpdateTableRequest.class));
      case "GET /v1/main/namespaces/*/tables" -> CatalogHandlers.listTables(catalog, space);
      case "POST /v1/main/tables/*" -> {
        CatalogHandlers.renameTable(catalog, parse(body, RenameTableRequest.class));
        yield Map.of();
      }
      case "DELETE /v1/main/namespaces/*/tables/*" -> catalog.dropTable(table, false);
      case "POST /v1/main/namespaces/*/tables/*/scan" -> Scan.toParquet(open(table), body);
      case "POST /v1/main/namespaces/*/tables/*/audit" -> Audit.of(open(table));
      default -> throw new IllegalArgumentException("no route for " + method + " " + path);
    };
  }

  /** Returns a table whose files are read from the store. The catalog keeps only its metadata. */
  private Table open(TableIdentifier name) {
    BaseTable table = (BaseTable) catalog.loadTable(name);
    return new BaseTable(new StaticTableOperations(table.operations().current(), files, table.locationProvider()), name.toString());
  }

  private <T extends RESTRequest> T parse(String body, Class<T> type) throws IOException {
    T request = json.readValue(body, type);
    request.validate();
    return request;
  }

  private static String decode(String part) {
    return URLDecoder.decode(part, StandardCharsets.UTF_8);
  }

  private static int statusOf(Throwable e) {
    return switch (e.getClass().getSimpleName()) {
      case "IllegalArgumentException", "ValidationException" -> 400;
      case "NoSuchNamespaceException", "NoSuchTableException" -> 404;
      case "AlreadyExistsException", "CommitFailedException" -> 409;
      default -> e instanceof JacksonException ? 400 : 500;
    };
  }
}
