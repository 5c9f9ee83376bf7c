import { tmpdir } from 'node:os'
import path from 'node:path'
import { expect, it } from 'vitest'
import type { Broker } from '../../bench/brokers/broker.ts'
import { Contender, type Entry } from '../../bench/comparison/contender.ts'
import { runInterleaved } from '../../bench/comparison/interleave.ts'
import { parseBenchOptions } from '../../bench/options.ts'
import type { Workload } from '../../bench/workloads/workload.ts'

/** Runs brokers that only have names. The nth slice of each takes n ms. The event `failing` throws. */
async function play(names: readonly string[], failing = '', reps = 1, rows = 1, more: readonly string[] = []) {
  const options = parseBenchOptions(['--peers=nats', '--slices=3', '--warm-up=1', `--reps=${reps}`, ...more], '/data')!
  const events: string[] = []
  const happen = async (event: string) => {
    events.push(event)
    if (event === failing) throw new Error('it broke')
  }
  const workload: Workload = {
    name: 'publish-latency',
    compared: 'p50 ms',
    run: () => Promise.reject(new Error('not in slices')),
    async inSlices({ broker: { version: name } }) {
      let slice = 0
      const take = () => happen(`${name}${++slice}`).then(() => ({ 'p50 ms': slice }))
      return { take, check: () => happen(`check ${name}`) }
    },
  }
  const entries = names.map((name): Entry => {
    const directory = path.join(tmpdir(), `meshmq-no-broker-${process.pid}`)
    const broker = { version: name, directory, stop: () => happen(`stop ${name}`) } as Broker
    const start = () => happen(`start ${name}`).then(() => broker)
    const contender = new Contender(name, start, options, new AbortController().signal)
    return { contender, result: { name, runs: [], problems: [] } }
  })
  for (let row = 0; row < rows; row++) await runInterleaved(workload, entries, options)
  return { events, results: entries.map(({ result: { runs, problems } }) => [...runs, ...problems]) }
}

it('all brokers run during all slices, and the figure of each is the median after the warm-up', async () => {
  const { events, results } = await play(['a', 'b'])
  expect(events.join()).toBe('start a,start b,a1,b1,a2,b2,a3,b3,a4,b4,a5,b5,check b,stop b,check a,stop a')
  expect(results).toEqual([[{ 'p50 ms': 4 }], [{ 'p50 ms': 4 }]])
})

it('the runs of a row share the clusters and the warm-up', async () => {
  const { events, results } = await play(['a', 'b'], '', 2)
  expect(events.filter((event) => event.startsWith('start'))).toEqual(['start a', 'start b'])
  const runs = [{ 'p50 ms': 4 }, { 'p50 ms': 7 }]
  expect(results).toEqual([runs, runs])
})

it('with --reuse, the rows share a cluster unless it has failed', async () => {
  const { events } = await play(['a', 'b'], 'b4', 1, 2, ['--reuse'])
  expect(events.filter((event) => /^st/.test(event)).join()).toBe('start a,start b,stop b,start b,stop b')
})

it.each(['start b', 'b4', 'check b'])(
  'a broker that fails at "%s" has no figure, and the others continue',
  async (failing) => {
    const { events, results } = await play(['a', 'b', 'c'], failing)
    expect(results).toEqual([[{ 'p50 ms': 4 }], ['publish-latency, b: it broke'], [{ 'p50 ms': 4 }]])
    expect(events.includes('stop b')).toBe(failing !== 'start b')
    expect(events.filter((event) => event === 'start c')).toHaveLength(1)
  },
)
