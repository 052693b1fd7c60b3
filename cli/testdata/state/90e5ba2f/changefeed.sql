-- The release's snapshot has this.
CREATE TABLE accounts (account int PRIMARY KEY, balance int NOT NULL);
CREATE TABLE entries (n int AUTO_INCREMENT PRIMARY KEY, account int NOT NULL, amount int NOT NULL);
INSERT accounts VALUES (1, 101), (2, 202), (3, 303), (4, 404);
INSERT entries (account, amount) VALUES (1, 1), (2, 2), (3, 3), (4, 4)

-- Its checkpoint also has this.
BEGIN;
INSERT entries (account, amount) VALUES (1, 10);
UPDATE accounts SET balance = 111 WHERE account = 1;
COMMIT

-- Only its changelog has this.
BEGIN;
INSERT entries (account, amount) VALUES (2, 20);
UPDATE accounts SET balance = 222 WHERE account = 2;
COMMIT

-- It has read the first update and a part of the entries, which must see the second update.
BEGIN;
UPDATE accounts SET balance = 333 WHERE account = 3;
INSERT entries (account, amount) SELECT 1, 1 FROM seq_1_to_8000;
UPDATE accounts SET balance = 8111 WHERE account = 1;
COMMIT

-- It has read none of this.
BEGIN;
INSERT entries (account, amount) VALUES (2, 200);
UPDATE accounts SET balance = 422 WHERE account = 2;
COMMIT
