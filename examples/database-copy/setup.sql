CREATE TABLE customers (id bigint PRIMARY KEY, name text NOT NULL, password_hash text);
CREATE TABLE orders (id bigint PRIMARY KEY, customer bigint, status text NOT NULL, total numeric(10, 2) NOT NULL);
CREATE TABLE tmp_import (id bigint PRIMARY KEY, line text);

INSERT INTO customers VALUES (1, 'Ann', 'secret'), (2, 'Ben', 'secret');
INSERT INTO orders VALUES (1, 1, 'paid', 49.90), (2, 2, 'open', 10.00);
