-- The pipeline has been killed and has lost its state directory.
update times set id = 20 where id = 2;

update numbers set id = 100 where id = 7;

update documents set body = repeat('new', 2000) where id = 1;
delete from documents where id = 2;
update documents set status = 'archived';

insert into shard_a values (1, 'a1, again');

update unkeyed set op = 'u' where code = 1;
update unkeyed set code = code * 10 where code < 3;
delete from unkeyed where code = 3;
