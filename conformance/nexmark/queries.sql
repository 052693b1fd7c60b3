-- Nexmark for DuckDB. Times are Unix milliseconds; horizon() is the time after which windows stay open.
create macro day_of(ms) as strftime(epoch_ms(ms), '%Y-%m-%d');
create macro ten_seconds(ms) as ms // 10000 * 10000;
create macro tier(price) as case when price < 10000 then 'low' when price < 1000000 then 'mid' else 'high' end;

create view offers as
select a.*, b.bidder bid_bidder, b.price bid_price, b.dateTime bid_dateTime, b.extra bid_extra
from auction a join bid b on b.auction = a.id and b.dateTime between a.dateTime and a.expires;

create view won as select id, category, seller, expires, max(bid_price) price from offers group by all;

create view q0 as select auction, bidder, price, dateTime, extra from bid;

create view q1 as select * replace (price * 0.908 as price) from q0;

create view q2 as select auction, price from bid where auction % 123 = 0;

create view q3 as
select a.id, name, city, state from auction a join person p on p.id = seller where category = 10 and state in ('OR', 'ID', 'CA');

create view q4 as select category, sum(price) // count(*) price from won group by all;

create view q5 as
select auction, count(*) bids, dateTime // 2000 * 2000 + ahead window_end from bid, range(2000, 10001, 2000) hops(ahead)
where window_end <= horizon() group by auction, window_end
qualify bids = max(bids) over (partition by window_end);

create view q6 as
select seller, sum(price) // count(*) price
from (from won qualify row_number() over (partition by seller order by expires desc, id desc) <= 10) group by all;

create view q7 as from q0 where dateTime < horizon() qualify price = max(price) over (partition by ten_seconds(dateTime));

create view q8 as
select id, name, ten_seconds(dateTime) + 10000 window_end from person p
where dateTime < horizon() and exists (from auction a where seller = p.id and ten_seconds(a.dateTime) = ten_seconds(p.dateTime));

create view q9 as
select *, row_number() over (partition by id order by bid_price desc, bid_dateTime, bid_extra) "rank" from offers qualify "rank" = 1;

create view q10 as select *, day_of(dateTime) "day", strftime(epoch_ms(dateTime), '%H%M') "minute" from q0;

create view q11 as
with gaps as (select id, bidder, dateTime, dateTime - lag(dateTime) over (partition by bidder order by dateTime, id) gap from bid),
  sessions as (select *, count(*) filter (gap >= 10000) over (partition by bidder order by dateTime, id) nth from gaps)
select bidder, min(dateTime) window_start, max(dateTime) + 10000 window_end, count(*) bids from sessions
group by bidder, nth having window_end <= horizon();

-- Its windows follow the clock, so the test adds them up.
create view q12 as select bidder, count(*) bids from bid group by all;

create view q13 as select auction, bidder, price, dateTime, (auction % 10000)::varchar "label" from bid;

create view q14 as
select *, length(extra) - length(replace(extra, 'c', '')) cs,
  case when hour(epoch_ms(dateTime)) between 8 and 18 then 'day'
    when hour(epoch_ms(dateTime)) <= 6 or hour(epoch_ms(dateTime)) >= 20 then 'night' else 'other' end daytime
from q1 where price > 1000000 and price < 50000000;

create view daily as
select channel, auction, day_of(dateTime) "date", max(strftime(epoch_ms(dateTime), '%H:%M')) latest,
  count(*) bids, count(*) filter (tier(price) = 'low') low_bids,
  count(*) filter (tier(price) = 'mid') mid_bids, count(*) filter (tier(price) = 'high') high_bids,
  count(distinct bidder) bidders, count(distinct bidder) filter (tier(price) = 'low') low_bidders,
  count(distinct bidder) filter (tier(price) = 'mid') mid_bidders, count(distinct bidder) filter (tier(price) = 'high') high_bidders,
  count(distinct auction) auctions, count(distinct auction) filter (tier(price) = 'low') low_auctions,
  count(distinct auction) filter (tier(price) = 'mid') mid_auctions, count(distinct auction) filter (tier(price) = 'high') high_auctions,
  min(price) lowest, max(price) highest, sum(price) // count(*) mean, sum(price) total
from bid group by grouping sets (("date"), (channel, "date"), (auction, "date"));

create view q15 as select "date", columns('(bids|bidders|auctions)$') from daily where channel is null and auction is null;

create view q16 as select channel, "date", latest, columns('(bids|bidders|auctions)$') from daily where channel is not null;

create view q17 as select auction, "date", columns('bids$'), lowest, highest, mean, total from daily where auction is not null;

create view q18 as
select * exclude (id) from bid qualify row_number() over (partition by bidder, auction order by dateTime desc, id desc) = 1;

create view q19 as
select * exclude (id), row_number() over (partition by auction order by price desc, extra) "rank" from bid qualify "rank" <= 10;

create view q20 as
select b.*, itemName a_itemName, description a_description, initialBid a_initialBid, reserve a_reserve,
  a.dateTime a_dateTime, expires a_expires, seller a_seller, category a_category, a.extra a_extra
from bid b join auction a on a.id = b.auction where category = 10;

create view q21 as
select auction, bidder, price, channel,
  coalesce((list_position(['apple', 'google', 'facebook', 'baidu'], lower(channel)) - 1)::varchar,
    nullif(regexp_extract(url, '(&|^)channel_id=([^&]*)', 2), '')) channel_id
from bid where channel_id is not null;

create view q22 as
select auction, bidder, price, channel, split_part(url, '/', 4) dir1, split_part(url, '/', 5) dir2, split_part(url, '/', 6) dir3 from bid;

create view q23 as
select b.id, bidder, price, name, city, a.id a_id, itemName a_itemName
from bid b join person p on p.id = bidder join auction a on seller = bidder;
