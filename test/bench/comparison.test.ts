import { describe, expect, it } from 'vitest'
import { formatComparison } from '../../bench/comparison/table.ts'
import { parseBenchOptions, sharedNames } from '../../bench/options.ts'
import type { Row } from '../../bench/workloads/workload.ts'

/** The figures of a broker whose runs had these values of one figure. */
function broker(name: string, figure: string, values: readonly number[]): Row {
  const runs = values.map((value) => ({
    [figure]: value,
    'node CPU s/M': 10 * value,
    'busiest CPU s/M': 7,
    'node MB': 200,
  }))
  return { name, runs, problems: [] }
}

const rates = (name: string, ...values: number[]) => broker(name, 'msgs/s', values)
const times = (name: string, ...values: number[]) => broker(name, 'p50 ms', values)

describe('the table of several brokers', () => {
  it('divides rates by those of the peers, and names the best peer', () => {
    const brokers = [rates('meshmq', 300, 100, 200), rates('nats', 400), rates('redis', 100)]
    const text = formatComparison([{ name: 'publish', compared: 'msgs/s', brokers }], [], [])
    expect(text).toContain(`
| **publish**, msgs/s | meshmq | 200 (100–300) | 0.50 behind (nats, the best peer) | 2,000 | 7.00 | 200 |
|  | nats | 400 | 0.50 behind | 4,000 | 7.00 | 200 |
|  | redis | 100 | 2.00 ahead | 1,000 | 7.00 | 200 |
`)
  })

  it('divides the times of the peers, since a lower one is better', () => {
    const brokers = [times('meshmq', 2), times('nats', 1), times('redis', 3)]
    const text = formatComparison([{ name: 'publish-latency', compared: 'p50 ms', brokers }], [], [])
    expect(text).toContain(`
| **publish-latency**, p50 ms (lower is better) | meshmq | 2.00 | 0.50 behind (nats, the best peer) | 20.0 | 7.00 | 200 |
|  | nats | 1.00 | 0.50 behind | 10.0 | 7.00 | 200 |
|  | redis | 3.00 | 1.50 ahead | 30.0 | 7.00 | 200 |
`)
  })

  it('leaves a peer without figures out of the ratios', () => {
    const brokers = [rates('meshmq', 200), rates('nats'), rates('redis', 100)]
    const text = formatComparison([{ name: 'publish', compared: 'msgs/s', brokers }], [], [])
    expect(text).toContain('| 2.00 ahead (redis, the best peer) |')
    expect(text).toContain('| nats | - | - | - | - | - |')
  })

  it('gives the floor and other builds a ratio, but does not count them as the best peer', () => {
    const brokers = [rates('meshmq', 200), rates('floor', 400), rates('build:old', 250), rates('nats-sync', 100)]
    const text = formatComparison([{ name: 'publish', compared: 'msgs/s', brokers }], [], [])
    expect(text).toContain('| 2.00 ahead (nats-sync, the best peer) |')
    expect(text).toContain('| floor | 400 | 0.50 behind |')
    expect(text).toContain('| build:old | 250 | 0.80 behind |')
  })

  it('states the guarantee of a confirmation, and names the peers that are not installed', () => {
    const brokers = [rates('meshmq', 200)]
    const meanings = ['meshmq 1.0.0: a majority has synced the message']
    const text = formatComparison([{ name: 'publish', compared: 'msgs/s', brokers }], meanings, ['nats'])
    expect(text).toContain('| **publish**, msgs/s | meshmq | 200 |  | 2,000 | 7.00 | 200 |')
    expect(text).toContain('- meshmq 1.0.0: a majority has synced the message\n')
    expect(text).toContain('nats is not installed, so it is left out.')
  })
})

describe('--peers', () => {
  it('measures the workloads that every broker can run', () => {
    const options = parseBenchOptions(['--peers', 'redis,nats'], '/data')
    expect(options).toMatchObject({ peers: ['redis', 'nats'], workloads: sharedNames })
  })

  it.each(['--slices=9', '--turns=9'])(
    'runs requests and single publishes with %s, and only beside a peer',
    (option) => {
      expect(parseBenchOptions(['--peers=nats', option], '/data')).toMatchObject({
        slices: 9,
        workloads: ['request-reply', 'publish-latency', 'publishers'],
      })
      expect(() => parseBenchOptions([option], '/data')).toThrow('add --peers')
    },
  )

  it.each([
    [['failover', '--peers=nats']],
    [['fan-out', '--peers=floor']],
    [['--peers=build:']],
    [['--peers=kafka']],
    [['sqs', '--peers=nats']],
    [['publish-consume', '--peers=nats', '--slices=9']],
  ])('refuses %j', (args) => {
    expect(() => parseBenchOptions(args, '/data')).toThrow(/choose from/)
  })

  it.each(['--peers=nats', '--amqp'])('refuses features that only the SDK has, beside %s', (option) => {
    expect(parseBenchOptions([option, '--with=plain'], '/data')).toMatchObject({ features: ['plain'] })
    expect(() => parseBenchOptions([option, '--with=plain,key'], '/data')).toThrow(/--with is for the SDK/)
  })
})
