CREATE TABLE orders (
    id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    country text NOT NULL,
    status  text NOT NULL,
    total   numeric(10, 2) NOT NULL
);

-- Updates then carry the whole row, even its large values.
ALTER TABLE orders REPLICA IDENTITY FULL;

INSERT INTO orders (country, status, total) VALUES
    ('DE', 'paid', 49.90),
    ('DE', 'paid', 10.00),
    ('FR', 'paid', 25.50),
    ('FR', 'open', 99.00),
    ('JP', 'paid', 120.00);
