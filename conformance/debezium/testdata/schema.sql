-- The tables as the connectors' snapshots find them. Each view expected_NAME is what the sink to_NAME of
-- pipeline.yaml must hold.
create extension hstore;

create table times (id int primary key, day date, micros timestamp, millis timestamp(3), zoned timestamptz, days date[]);
insert into times values
  (1, '2026-03-01', '2026-07-01 10:00:00.123456', '2026-03-01 10:00:00.123', '2026-03-01 10:00:00.5+01', '{2026-03-01}'),
  (2, '1969-12-31', '1970-01-01 00:00:01', '1970-01-15', '1970-01-01 00:00:01+00', '{}'),
  (3, 'infinity', 'infinity', 'infinity', 'infinity', null),
  (4, '-infinity', '-infinity', '-infinity', '-infinity', null);
create function finite(t timestamptz) returns timestamptz strict
  return greatest(least(t, '9999-12-31 23:59:59.999999+00'), '0001-01-01 00:00:00+00');
create view expected_times as
  select id, finite(day) as day, extract(month from finite(day))::int as month, finite(micros) as micros, finite(millis) as millis,
    finite(zoned) as zoned, days::timestamptz[] from times;

-- The pipeline declares the key with another scale.
create table numbers (id numeric(10,0) primary key, wide numeric(38,18), free numeric, whole numeric(12,0), real float8,
  prices numeric(10,2)[], defaulted int default 5);
insert into numbers values
  (1, 12.5, 1.0/3, 1200, 'NaN', '{1.5,null}', null),
  (7, -99999999.99, -2.5, -1, '-Infinity', null, 0),
  (100, 0, 1e30, 999999999999, 0.1, '{}', default);
create view expected_numbers as select id, wide, free::float8, whole::bigint, real, prices, defaulted from numbers;
create view expected_totals as select whole < 0 as negative, count(*) as n, sum(wide) as wide from numbers group by 1;

-- Storage external keeps values from being compressed into their rows.
create table documents (id int primary key, status text, body text, doc jsonb, blob bytea, words text[], counts int[], ids uuid[],
  days date[], tags hstore);
alter table documents alter body set storage external, alter doc set storage external, alter blob set storage external,
  alter words set storage external, alter counts set storage external, alter ids set storage external,
  alter days set storage external, alter tags set storage external;
create procedure add_document(id int) begin atomic
  insert into documents
    select id, 'draft', repeat(id || 'x', 2000), jsonb_build_object('n', array_agg(n)), repeat('ab', 2000)::bytea, array_agg('w' || n),
      array_agg(n), array_agg(md5(n::text)::uuid), array_agg('2026-01-01'::date + n), hstore('k', repeat('v', 3000))
    from generate_series(id, id + 800) n;
end;
call add_document(1);
create view expected_documents as
  select id, status, body, doc, translate(encode(blob, 'base64'), E'\n', '') as blob, words, counts, ids, days::timestamptz[], tags::jsonb
  from documents;

-- Topic routing merges these two.
create table shard_a (id int primary key, v text);
create table shard_b (id int primary key, v text);
insert into shard_a values (1, 'a1'), (2, 'a2');
insert into shard_b values (1, 'b1'), (2, 'b2');
create view expected_shards as select 'a' as shard, * from shard_a union all select 'b', * from shard_b;

-- It has no primary key, and columns named as the parts of an event.
create table unkeyed (source text, op text, code int);
alter table unkeyed replica identity full;
insert into unkeyed values ('web', 'd', 1), ('app', 'login', 2);
create view expected_unkeyed as select * from unkeyed;

create publication everything for all tables;
