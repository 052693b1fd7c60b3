"""The connection that the environment describes."""
import os


def settings(**more: object) -> dict[str, object]:
    """Settings of a client: the broker and its security from the environment, then the rest."""
    s: dict[str, object] = {"bootstrap.servers": os.environ["BROKER"]}
    if "SASL_MECHANISM" in os.environ:
        s.update({
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": os.environ["SSL_CA"],
            "sasl.mechanism": os.environ["SASL_MECHANISM"],
            "sasl.username": os.environ["SASL_USER"],
            "sasl.password": os.environ["SASL_PASSWORD"],
        })
    s.update({k.replace("_", "."): v for k, v in more.items()})
    return s
