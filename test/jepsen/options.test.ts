import { describe, expect, it } from 'vitest'
import type { NetworkKind } from '../../jepsen-lite/cluster/networks.ts'
import { nemeses } from '../../jepsen-lite/nemeses/index.ts'
import type { Nemesis } from '../../jepsen-lite/nemesis.ts'
import { type GivenOptions, runOptionsOf, UsageError } from '../../jepsen-lite/options.ts'
import { commandOf } from '../../jepsen-lite/report/command.ts'
import { workloads } from '../../jepsen-lite/workloads/index.ts'

function nemesis(name: string, why?: string): Nemesis {
  const draw = () => {
    throw new Error('not asked')
  }
  return { name, about: '', draw, checkEffect: () => undefined, unavailable: async () => why }
}

/** One network cannot delay, and the other is not available on this machine. */
const networks: readonly NetworkKind[] = [
  {
    name: 'proxies',
    about: '',
    unavailable: async () => undefined,
    cannot: (type) => (type === 'delay' ? 'it cannot delay packets' : undefined),
  },
  { name: 'namespaces', about: '', unavailable: async () => 'needs root', cannot: () => undefined },
]
const late: Nemesis = { ...nemesis('late'), impairments: ['stall', 'delay'] }

const catalogue = {
  workloads,
  networks,
  nemeses: [nemesis('kill'), nemesis('cut'), nemesis('tc', 'needs root'), nemesis('pause'), nemesis('slow'), late],
}
const given: GivenOptions = {
  workload: 'queue',
  nemesis: 'cut,kill',
  seconds: 60,
  seed: 7,
  nodes: 3,
  bin: '/bin/meshmq.js',
  nodeOptions: {},
}
const namesOf = async (nemesis: string, seed = 7) =>
  (await runOptionsOf({ ...given, nemesis, seed }, catalogue)).settings.nemeses

describe('the options of a run', () => {
  it('report only the path of --config', async () => {
    const config = { file: 'node.json', options: { secret: 'hidden' } }
    const { settings, fileOptions } = await runOptionsOf({ ...given, config }, catalogue)
    expect(fileOptions).toEqual(config.options)
    expect(commandOf(settings)).toContain('--config node.json')
    expect(JSON.stringify(settings)).not.toContain('hidden')
  })

  it('take concurrency and rate from the workload unless they are given', async () => {
    const [queue] = workloads
    const { settings, workload } = await runOptionsOf(given, catalogue)
    expect(workload).toBe(queue)
    const chosen = { nemesis: undefined, nemeses: ['cut', 'kill'], sizes: 'default', network: 'proxies' }
    expect(settings).toEqual({ ...given, ...chosen, ...defaultsOf(queue!) })
    const own = await runOptionsOf({ ...given, concurrency: 2, rate: 0 }, catalogue)
    expect(own.settings).toMatchObject({ concurrency: 2, rate: 0 })
  })

  it('accept none, all that are available, and a mix that the seed chooses', async () => {
    expect(await namesOf('none')).toEqual([])
    expect(await namesOf('all')).toEqual(['kill', 'cut', 'pause', 'slow'])
    expect(await namesOf('mix')).toEqual(await namesOf('mix'))
    const mixes = await Promise.all(Array.from({ length: 30 }, (_, seed) => namesOf('mix', seed)))
    expect(new Set(mixes.map((mix) => [...mix].sort().join())).size).toBeGreaterThan(5)
    for (const mix of mixes) {
      expect(mix.length).toBeGreaterThanOrEqual(2)
      expect(mix).not.toContain('tc')
    }
  })

  it('name the nemeses that all and mix had to leave out, with the reasons', async () => {
    const leftOut = async (nemesis: string) => (await runOptionsOf({ ...given, nemesis }, catalogue)).unavailable
    const expected = [
      { name: 'tc', why: 'needs root' },
      { name: 'late', why: 'it cannot delay packets' },
    ]
    expect(await Promise.all(['all', 'mix', 'kill'].map(leftOut))).toEqual([expected, expected, []])
  })

  it('leave nemeses out of a mix if the workload is immune to them, but run them when named', async () => {
    const workload = { ...workloads[0]!, immuneTo: ['kill', 'late'] }
    const namesUnder = async (nemesis: string, seed: number) =>
      (await runOptionsOf({ ...given, nemesis, seed }, { ...catalogue, workloads: [workload] })).settings.nemeses
    const mixes = await Promise.all(Array.from({ length: 30 }, (_, seed) => namesUnder('mix', seed)))
    expect(new Set(mixes.flat())).toEqual(new Set(['cut', 'pause', 'slow']))
    expect(await namesUnder('kill', 1)).toEqual(['kill'])
  })

  it.each([
    ['block', false, 'it needs --embedded'],
    ['lost-writes', true, 'does not load the shim'],
    ['members', true, "use 'join'"],
  ])('refuse %s if embedded is %s', async (nemesis, embedded, why) => {
    await expect(runOptionsOf({ ...given, nemesis, embedded }, { workloads, nemeses })).rejects.toThrow(why)
  })

  it.each([
    [{ workload: 'nothing' }, "there is no workload 'nothing'"],
    [{ nemesis: 'kill,flood' }, "there is no nemesis 'flood'"],
    [{ nemesis: 'kill,tc' }, 'tc is not available here: needs root'],
    [{ nemesis: 'kill,late' }, 'late is not available here: it cannot delay packets'],
    [{ embedded: true, workload: 'kafka' }, "the workload 'kafka' needs sockets"],
    [{ port: 7400, network: 'namespaces' }, "--port needs the network 'proxies'"],
    [{ sizes: 'huge' }, "--sizes must be default or mixed, not 'huge'"],
    [{ workload: 'linearizable', sizes: 'mixed' }, "the workload 'linearizable' has no large bodies"],
    [{ network: 'pigeons' }, "there is no network 'pigeons': see --list"],
    [{ network: 'namespaces' }, "the network 'namespaces' is not available here: needs root"],
  ])('refuse %o in one sentence', async (change, message) => {
    const refused = runOptionsOf({ ...given, ...change }, catalogue)
    await expect(refused).rejects.toThrow(UsageError)
    await expect(refused).rejects.toThrow(message)
  })
})

function defaultsOf({ concurrency, rate }: { concurrency: number; rate: number }) {
  return { concurrency, rate }
}
