/** The report takes its figures from the benchmark's output, and turns them into tables and a chart. */
import { expect, it } from 'vitest'
import { parseBenchOptions } from '../../bench/options.ts'
import { drawChart } from '../../bench/report/chart.ts'
import { brokersOf } from '../../bench/report/results.ts'
import { COMMON_ARGS, commands, groups, reportRows } from '../../bench/report/rows.ts'
import { fillTables } from '../../bench/report/tables.ts'

const rates = (...values: number[]) =>
  values.map((value) => ({ 'msgs/s': value, 'node CPU s/M': value / 10, 'busiest CPU s/M': value / 20 }))
const results = {
  'amqp-publish': { meshmq: rates(900, 200, 400), rabbitmq: rates(100, 100, 100) },
  'amqp-consume': { meshmq: rates(300) },
  'latency-warm': { meshmq: [{ 'p50 ms': 2 }], nats: [{ 'p50 ms': 1 }] },
}

it('every row has an id of its own, and a command that the benchmark accepts', () => {
  expect(new Set(reportRows.map(({ id }) => id)).size).toBe(reportRows.length)
  expect(new Set(reportRows.map(({ command }) => command))).toEqual(new Set(commands))
  for (const { args, peers } of commands)
    expect(parseBenchOptions(`${COMMON_ARGS} ${args} --peers=${peers}`.split(' '), '/data')).toMatchObject({ peers })
})

it('a broker counts only with all its runs and without a problem', () => {
  const row = groups.amqp[0]!
  const output = [
    { name: `${row.name}, meshmq by AMQP`, runs: rates(1, 2), problems: [] },
    { name: `${row.name}, rabbitmq`, runs: rates(3, 4), problems: [] },
    { name: `${row.name}, nats`, runs: rates(5), problems: [] },
    { name: `${row.name}, redis`, runs: rates(6, 7), problems: ['a message is missing'] },
    { name: `${groups.amqp[1]!.name}, rabbitmq`, runs: rates(8, 9), problems: [] },
  ]
  expect(brokersOf(row, output, 2)).toEqual({ meshmq: rates(1, 2), rabbitmq: rates(3, 4) })
})

it('replaces what is between the markers, and nothing else', () => {
  const page = fillTables('Before\n<!-- table amqp -->\nold\n<!-- end -->\nAfter', results)
  expect(page).toBe(`Before
<!-- table amqp -->

| Messages per second | meshmq | RabbitMQ | CPU, meshmq | CPU, RabbitMQ |
|---|--:|--:|--:|--:|
| Publish | 400 (200–900) | 100 (100–100) | 40.0 / 20.0 | 10.0 / 5.00 |
| Publish and consume | 300 | - | 30.0 / 15.0 | - |

<!-- end -->
After`)
  expect(fillTables(page, results)).toBe(page)
  expect(() => fillTables('<!-- table mqtt -->\n<!-- end -->', results)).toThrow("there is no table 'mqtt'")
})

it('lists the ten features that are furthest behind a peer, and then the ten that grow most', () => {
  const features = Array.from({ length: 25 }, (_, i) => [`F${i}`, [{ 'large / small': i, 'small / peer': 25 - i }]])
  const page = fillTables('<!-- table features -->\n<!-- end -->', { 'features-sdk': Object.fromEntries(features) })
  const listed = Array.from(page.matchAll(/^\| F(\d+) /gm), ([, number]) => Number(number))
  expect(listed).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 24, 23, 22, 21, 20, 19, 18, 17, 16, 15])
})

it('draws ratios on a logarithmic axis, with a longer latency to the left of 1', () => {
  const chart = drawChart(results)
  const bars = [...chart.matchAll(/<rect x="(\d+)" y="\d+" width="(\d+)"/g)].map(([, x, width]) => [+x!, +width!])
  expect([...chart.matchAll(/class="value"[^>]*>([^<]*)/g)].map(([, value]) => value)).toEqual(['4.00', '0.50'])
  const [[one, fourTimes], [half, halfWidth]] = bars as [[number, number], [number, number]]
  expect(half + halfWidth).toBe(one)
  expect(fourTimes / halfWidth).toBeCloseTo(2, 1)
})
