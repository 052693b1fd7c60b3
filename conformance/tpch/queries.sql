-- One view for each query. A LIMIT is a rank here, and no other order is compared.
-- Columns that end in _mean or _share are floats.
create macro net(price, discount) as price * (1 - discount);
create view places as from nations join regions using (region_id);

create view q1 as
select returned, line_status, sum(quantity) as units, sum(price) as gross, sum(net(price, discount)) as revenue,
  sum(net(price, discount) * (1 + tax)) as charged, avg(quantity) as quantity_mean, avg(price) as price_mean,
  avg(discount) as discount_mean, count(*) as n
from lines where shipped <= date '2024-12-01' - 90 group by all;

create view q2 as
with northern as (from offers join suppliers using (supplier_id) join places on nation_id = supplier_nation where region = 'north')
select credit, supplier, nation, part_id, brand, row_number() over (order by credit desc, nation, supplier, part_id) as rank
from parts p join northern using (part_id)
where size = 5 and kind like '%oak' and cost = (select min(cost) from northern n where n.part_id = p.part_id)
qualify rank <= 100;

create view q3 as
select order_id, ordered, priority, sum(net(price, discount)) as revenue, row_number() over (order by revenue desc, ordered, order_id) as rank
from customers join orders using (customer_id) join lines using (order_id)
where segment = 'retail' and ordered < '2023-03-15' and shipped > '2023-03-15'
group by order_id, ordered, priority qualify rank <= 10;

create view q4 as
select priority, count(*) as n from orders o
where ordered >= '2023-07-01' and ordered < '2023-10-01' and exists (from lines l where l.order_id = o.order_id and promised < received)
group by all;

create view q5 as
select nation, sum(net(price, discount)) as revenue
from customers join orders using (customer_id) join lines using (order_id) join suppliers using (supplier_id) join places on nation_id = supplier_nation
where customer_nation = supplier_nation and region = 'north' and year(ordered) = 2023 group by all;

create view q6 as
select sum(price * discount) as forgone from lines
where year(shipped) = 2023 and discount between 0.06 - 0.01 and 0.06 + 0.01 and quantity < 24;

create view q7 as
select s.nation as seller, c.nation as buyer, year(shipped) as in_year, sum(net(price, discount)) as revenue
from lines join orders using (order_id) join customers using (customer_id) join suppliers using (supplier_id)
  join nations s on s.nation_id = supplier_nation join nations c on c.nation_id = customer_nation
where (s.nation, c.nation) in (('nation 1', 'nation 2'), ('nation 2', 'nation 1')) and shipped between '2022-01-01' and '2023-12-31' group by all;

create view q8 as
select year(ordered) as in_year, sum(if(s.nation = 'nation 1', net(price, discount), 0)) / sum(net(price, discount)) as market_share
from lines join parts using (part_id) join orders using (order_id) join customers using (customer_id) join suppliers using (supplier_id)
  join nations s on s.nation_id = supplier_nation join places c on c.nation_id = customer_nation
where region = 'south' and kind = 'plain oak' and ordered between '2022-01-01' and '2023-12-31' group by all;

create view q9 as
select nation, year(ordered) as in_year, sum(net(price, discount) - cost * quantity) as profit
from lines join parts using (part_id) join offers using (part_id, supplier_id) join orders using (order_id)
  join suppliers using (supplier_id) join nations on nation_id = supplier_nation
where part like '%green%' group by all;

create view q10 as
select customer_id, customer, balance, phone, nation, sum(net(price, discount)) as revenue, row_number() over (order by revenue desc, customer_id) as rank
from customers join orders using (customer_id) join lines using (order_id) join nations on nation_id = customer_nation
where ordered >= '2023-07-01' and ordered < '2023-10-01' and returned = 'yes'
group by customer_id, customer, balance, phone, nation qualify rank <= 20;

create view q11 as
with held as (from offers join suppliers using (supplier_id) join nations on nation_id = supplier_nation where nation = 'nation 1')
select part_id, sum(cost * stock) as worth from held group by all having worth > (select sum(cost * stock) * 0.005 from held);

create view q12 as
select carrier, count(*) filter (priority <= 2) as urgent, count(*) filter (priority > 2) as ordinary
from orders join lines using (order_id)
where carrier in ('post', 'barge') and shipped < promised and promised < received and year(received) = 2023 group by all;

create view q13 as
select placed, count(*) as n from (
  select count(order_id) as placed from customers c left join orders o on o.customer_id = c.customer_id and note not like '%gift%wrap%' group by c.customer_id
) group by all;

create view q14 as
select 100 * sum(if(kind like 'sale%', net(price, discount), 0)) / sum(net(price, discount)) as sale_share
from lines join parts using (part_id) where shipped >= '2023-09-01' and shipped < '2023-10-01';

create view q15 as
with earned as (select supplier_id, sum(net(price, discount)) as revenue from lines where shipped >= '2023-01-01' and shipped < '2023-04-01' group by all)
select supplier_id, supplier, revenue from suppliers join earned using (supplier_id) where revenue = (select max(revenue) from earned);

create view q16 as
select brand, kind, size, count(distinct supplier_id) as n from offers join parts using (part_id)
where brand <> 'd' and kind not like 'fine%' and size in (1, 2, 3, 5)
  and supplier_id not in (select supplier_id from suppliers where review like '%often%late%') group by all;

create view q17 as
select sum(price) / 3 as yearly_mean from lines join parts p using (part_id)
where brand = 'b' and packing = 'box' and quantity < (select 0.2 * avg(quantity) from lines l where l.part_id = p.part_id);

create view q18 as
select customer, customer_id, order_id, ordered, total, sum(quantity) as units, row_number() over (order by total desc, ordered, order_id) as rank
from customers join orders using (customer_id) join lines using (order_id)
where order_id in (select order_id from lines group by all having sum(quantity) > 170)
group by customer, customer_id, order_id, ordered, total qualify rank <= 100;

create view q19 as
select sum(net(price, discount)) as revenue from lines join parts using (part_id)
where carrier in ('air', 'post') and handover = 'door' and (
  brand = 'a' and packing in ('bag', 'box') and quantity between 1 and 11 and size between 1 and 2
  or brand = 'b' and packing in ('box', 'crate') and quantity between 10 and 20 and size between 1 and 4
  or brand = 'c' and packing in ('crate', 'drum') and quantity between 20 and 30 and size between 1 and 5);

create view q20 as
select supplier_id, supplier from suppliers join nations on nation_id = supplier_nation
where nation = 'nation 1' and supplier_id in (
  select supplier_id from offers o
  where part_id in (select part_id from parts where part like 'green%')
    and stock > (select 0.5 * sum(quantity) from lines l where l.part_id = o.part_id and l.supplier_id = o.supplier_id and year(shipped) = 2023));

create view q21 as
select supplier, count(*) as n, row_number() over (order by n desc, supplier) as rank
from lines l join orders using (order_id) join suppliers using (supplier_id) join nations on nation_id = supplier_nation
where order_status = 'done' and received > promised and nation = 'nation 1'
  and exists (from lines o where o.order_id = l.order_id and o.supplier_id <> l.supplier_id)
  and not exists (from lines o where o.order_id = l.order_id and o.supplier_id <> l.supplier_id and o.received > o.promised)
group by supplier qualify rank <= 100;

create view q22 as
with near as (select *, left(phone, 2) as area from customers where area in ('11', '13', '14', '17'))
select area, count(*) as n, sum(balance) as balances from near c
where balance > (select avg(balance) from near where balance > 0) and not exists (from orders o where o.customer_id = c.customer_id) group by all;
