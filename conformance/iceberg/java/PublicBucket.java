import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.Proxy;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.iceberg.inmemory.InMemoryInputFile;
import org.apache.iceberg.io.FileIO;
import org.apache.iceberg.io.InputFile;
import org.apache.iceberg.io.OutputFile;

/** Reads whole objects without a signature, which spares the tests Amazon's SDK. */
record PublicBucket(String endpoint) implements FileIO {
  @Override
  public InputFile newInputFile(String location) {
    String path = URLEncoder.encode(location.substring("s3:/".length()), StandardCharsets.UTF_8).replace("+", "%20").replace("%2F", "/");
    try (InputStream in = URI.create(endpoint + path).toURL().openConnection(Proxy.NO_PROXY).getInputStream()) {
      return new InMemoryInputFile(location, in.readAllBytes());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Checks the length that the metadata gives, since a reader of S3 relies on it. */
  @Override
  public InputFile newInputFile(String location, long length) {
    InputFile file = newInputFile(location);
    Audit.same("the length of " + location, length, file.getLength());
    return file;
  }

  @Override
  public OutputFile newOutputFile(String location) {
    throw new UnsupportedOperationException("the bucket is read-only");
  }

  @Override
  public void deleteFile(String location) {
    throw new UnsupportedOperationException("the bucket is read-only");
  }

  @Override
  public Map<String, String> properties() {
    return Map.of();
  }
}
