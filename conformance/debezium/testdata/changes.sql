-- Each table's last change shows in its rows, so a pipeline that agrees has read everything.
insert into times select id + 10, day, micros, millis, zoned, days from times;
update times set day = '2026-11-01' where id = 1;

delete from numbers where id = 100;
insert into numbers values (8, 0.01, 2.00000000000000000000, 1300, 'Infinity', '{-0.01}', null);

call add_document(2);
update documents set status = 'live';

delete from shard_a where id = 1;
update shard_b set v = 'b2, changed' where id = 2;

insert into unkeyed values ('web', 'c', 3);
