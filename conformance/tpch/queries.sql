-- One view for each query. DuckDB and Millrace read the same text.
-- Only the queries with a LIMIT have an order. Columns that end in _mean or _share are floats.
create view q1 as
select returned, line_status, sum(quantity) as units, sum(price) as gross, sum(price * (1 - discount)) as revenue,
  sum(price * (1 - discount) * (1 + tax)) as charged, avg(quantity) as quantity_mean, avg(price) as price_mean,
  avg(discount) as discount_mean, count(*) as n
from lines where shipped <= date '2024-12-01' - interval '90' day group by returned, line_status;

create view q2 as
select credit, supplier, nation, p.part_id, brand from parts p, suppliers s, offers o, nations n, regions r
where p.part_id = o.part_id and s.supplier_id = o.supplier_id and supplier_nation = nation_id and n.region_id = r.region_id
  and size = 5 and kind like '%oak' and region = 'north' and cost = (
    select min(cost) from offers o join suppliers using (supplier_id) join nations on nation_id = supplier_nation join regions using (region_id)
    where o.part_id = p.part_id and region = 'north')
order by credit desc, nation, supplier, p.part_id limit 100;

create view q3 as
select order_id, ordered, priority, sum(price * (1 - discount)) as revenue
from customers join orders using (customer_id) join lines using (order_id)
where segment = 'retail' and ordered < '2023-03-15' and shipped > '2023-03-15'
group by order_id, ordered, priority order by revenue desc, ordered, order_id limit 10;

create view q4 as
select priority, count(*) as n from orders o
where ordered >= date '2023-07-01' and ordered < date '2023-07-01' + interval '3' month
  and exists (select * from lines l where l.order_id = o.order_id and promised < received)
group by priority;

create view q5 as
select nation, sum(price * (1 - discount)) as revenue from customers c, orders o, lines l, suppliers s, nations n, regions r
where c.customer_id = o.customer_id and l.order_id = o.order_id and l.supplier_id = s.supplier_id and customer_nation = supplier_nation
  and supplier_nation = nation_id and n.region_id = r.region_id and region = 'north' and extract(year from ordered) = 2023
group by nation;

create view q6 as
select sum(price * discount) as forgone from lines
where extract(year from shipped) = 2023 and discount between 0.06 - 0.01 and 0.06 + 0.01 and quantity < 24;

create view q7 as
select s.nation as seller, c.nation as buyer, extract(year from shipped) as in_year, sum(price * (1 - discount)) as revenue
from lines join orders using (order_id) join customers using (customer_id) join suppliers using (supplier_id)
  join nations s on s.nation_id = supplier_nation join nations c on c.nation_id = customer_nation
where (s.nation, c.nation) in (('nation 1', 'nation 2'), ('nation 2', 'nation 1')) and shipped between '2022-01-01' and '2023-12-31' group by all;

create view q8 as
select extract(year from ordered) as in_year,
  sum(case when s.nation = 'nation 1' then price * (1 - discount) else 0 end) / sum(price * (1 - discount)) as market_share
from lines join parts using (part_id) join orders using (order_id) join customers using (customer_id) join suppliers using (supplier_id)
  join nations s on s.nation_id = supplier_nation join nations c on c.nation_id = customer_nation join regions r on r.region_id = c.region_id
where region = 'south' and kind = 'plain oak' and ordered between '2022-01-01' and '2023-12-31' group by all;

create view q9 as
select nation, extract(year from ordered) as in_year, sum(price * (1 - discount) - cost * quantity) as profit
from lines join parts using (part_id) join offers using (part_id, supplier_id) join orders using (order_id)
  join suppliers using (supplier_id) join nations on nation_id = supplier_nation
where part like '%green%' group by all;

create view q10 as
select customer_id, customer, balance, phone, nation, sum(price * (1 - discount)) as revenue
from customers join orders using (customer_id) join lines using (order_id) join nations on nation_id = customer_nation
where ordered >= '2023-07-01' and ordered < '2023-10-01' and returned = 'yes'
group by customer_id, customer, balance, phone, nation order by revenue desc, customer_id limit 20;

create view q11 as
with held as (select * from offers join suppliers using (supplier_id) join nations on nation_id = supplier_nation where nation = 'nation 1')
select part_id, sum(cost * stock) as worth from held group by all having sum(cost * stock) > (select sum(cost * stock) * 0.005 from held);

create view q12 as
select carrier, count(*) filter (where priority <= 2) as urgent, count(*) filter (where priority > 2) as ordinary
from orders join lines using (order_id)
where carrier in ('post', 'barge') and shipped < promised and promised < received and extract(year from received) = 2023 group by all;

create view q13 as
select placed, count(*) as n from (
  select count(order_id) as placed from customers c left join orders o on o.customer_id = c.customer_id and note not like '%gift%wrap%' group by c.customer_id
) group by all;

create view q14 as
select 100 * sum(case when kind like 'sale%' then price * (1 - discount) else 0 end) / sum(price * (1 - discount)) as sale_share
from lines join parts using (part_id) where shipped >= '2023-09-01' and shipped < '2023-10-01';

create view q15 as
with earned as (select supplier_id, sum(price * (1 - discount)) as revenue from lines where shipped >= '2023-01-01' and shipped < '2023-04-01' group by all)
select supplier_id, supplier, revenue from suppliers join earned using (supplier_id) where revenue = (select max(revenue) from earned);

create view q16 as
select brand, kind, size, count(distinct supplier_id) as n from offers join parts using (part_id)
where brand <> 'd' and kind not like 'fine%' and size in (1, 2, 3, 5)
  and supplier_id not in (select supplier_id from suppliers where review like '%often%late%') group by all;

create view q17 as
select sum(price) / 3 as yearly_mean from lines join parts p using (part_id)
where brand = 'b' and packing = 'box' and quantity < (select 0.2 * avg(quantity) from lines l where l.part_id = p.part_id);

create view q18 as
select customer, customer_id, order_id, ordered, total, sum(quantity) as units
from customers join orders using (customer_id) join lines using (order_id)
where order_id in (select order_id from lines group by all having sum(quantity) > 170)
group by customer, customer_id, order_id, ordered, total order by total desc, ordered, order_id limit 100;

create view q19 as
select sum(price * (1 - discount)) as revenue from lines l, parts p
where p.part_id = l.part_id and carrier in ('air', 'post') and handover = 'door'
    and brand = 'a' and packing in ('bag', 'box') and quantity between 1 and 11 and size between 1 and 2
  or p.part_id = l.part_id and carrier in ('air', 'post') and handover = 'door'
    and brand = 'b' and packing in ('box', 'crate') and quantity between 10 and 20 and size between 1 and 4
  or p.part_id = l.part_id and carrier in ('air', 'post') and handover = 'door'
    and brand = 'c' and packing in ('crate', 'drum') and quantity between 20 and 30 and size between 1 and 5;

create view q20 as
select supplier_id, supplier from suppliers join nations on nation_id = supplier_nation
where nation = 'nation 1' and supplier_id in (
  select supplier_id from offers o
  where part_id in (select part_id from parts where part like 'green%')
    and stock > (select 0.5 * sum(quantity) from lines l where l.part_id = o.part_id and l.supplier_id = o.supplier_id and extract(year from shipped) = 2023));

create view q21 as
select supplier, count(*) as n
from lines l join orders using (order_id) join suppliers using (supplier_id) join nations on nation_id = supplier_nation
where order_status = 'done' and received > promised and nation = 'nation 1'
  and exists (select * from lines o where o.order_id = l.order_id and o.supplier_id <> l.supplier_id)
  and not exists (select * from lines o where o.order_id = l.order_id and o.supplier_id <> l.supplier_id and o.received > o.promised)
group by supplier order by n desc, supplier limit 100;

create view q22 as
with near as (select *, left(phone, 2) as area from customers where substring(phone from 1 for 2) in ('11', '13', '14', '17'))
select area, count(*) as n, sum(balance) as balances from near c
where balance > (select avg(balance) from near where balance > 0) and not exists (select * from orders o where o.customer_id = c.customer_id) group by all;
