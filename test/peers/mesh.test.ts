// @needs processes
/** Links between nodes where two processes have one id: real sockets on loopback, in this process. */

import { afterEach, describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { systemClock } from '../../node/base/clock.ts'
import { PeerListener } from '../../node/listeners/peer-listener.ts'
import type { Listing } from '../../node/peers/duplicate-id.ts'
import { Dialing, type PeerIdentity } from '../../node/peers/handshake.ts'
import { Mesh } from '../../node/peers/mesh.ts'
import { PeerClocks } from '../../node/peers/peer-clocks.ts'
import { dialPeer } from '../../node/peers/peer-sockets.ts'
import type { MeshNode } from '../../node/peers/ports.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { eventually } from '../support/eventually.ts'
import { type OpenListeners, openListeners } from '../support/listeners.ts'
import { machine } from '../support/machine-versions.ts'
import { freePorts } from '../support/place.ts'

const closers: (() => void)[] = []

afterEach(() => {
  for (const close of closers.splice(0).reverse()) close()
})

interface Line {
  readonly text: string
  readonly fields: Readonly<Record<string, unknown>>
}

/** A node that has connections and nothing else. */
class Station {
  readonly warnings: Line[] = []
  /** This node's boot ids that peers have reported. */
  readonly known: string[] = []
  readonly mesh: Mesh
  readonly #listeners: Promise<OpenListeners>

  /** `peers`: name and port of each other member. `listing`: what the log of this node says of directories, by incarnation. */
  constructor(
    self: Partial<PeerIdentity> & { readonly node: string },
    port: number,
    peers: Readonly<Record<string, number>>,
    listings: Readonly<Record<string, Listing>> = {},
    clockAheadMs = 0,
    pingIntervalMs = 60_000,
  ) {
    const quiet = () => {}
    const clocks = new PeerClocks(() => Date.now() + clockAheadMs, systemClock.now)
    const node: MeshNode = {
      replica: {
        driver: { receive: quiet, peerDown: quiet, excusesSilence: false, peerUp: quiet },
        proposer: { gather: quiet },
        router: { onRoute: quiet },
        onPeerDown: quiet,
      },
      requests: { onRequests: quiet, onReplies: quiet, onNotes: quiet, onLost: quiet },
      broadcasts: { onBroadcasts: quiet },
      checkpointing: { onFetchRequest: quiet, onFetchResponse: quiet, onRoute: quiet },
      space: { onNotes: quiet, onRoute: quiet },
      replacer: {
        listing: ({ incarnation }) => listings[incarnation] ?? 'unknown',
        replacementNotice: () => undefined,
        onReplaced: quiet,
      },
      addresses: { ofUnlisted: () => undefined, trusts: () => false },
      memberRequests: { answer: async () => ({}) },
      bootstrapGuard: { onPeer: () => {} },
      dataLossGuard: {
        knownBootOf: () => 7,
        onKnownBoot: (from, bootId) => void this.known.push(`${from} ${bootId}`),
      },
    }
    this.mesh = new Mesh({
      cluster: 'mesh',
      secret: 's3cret',
      self: {
        incarnation: self.node,
        bootId: 1,
        clusterId: undefined,
        joined: false,
        machine,
        place: `port ${port}`,
        ...self,
      },
      group: { id: 0, incarnation: 1 },
      clock: systemClock,
      random: Math.random,
      dial: (url, timeoutMs, handlers) => dialPeer(url, timeoutMs, handlers, { clocks }),
      logger: {
        debug: quiet,
        info: quiet,
        error: quiet,
        warn: (text, fields = {}) => this.warnings.push({ text, fields }),
      },
      bufferBytesMax: 1024,
      handshakeTimeoutMs: 5_000,
      pingIntervalMs,
    })
    this.mesh.follow(new Map(Object.entries(peers).map(([id, at]) => [id, `ws://127.0.0.1:${at}`])))
    this.mesh.start(node)
    this.#listeners = openListeners(port, new PeerListener(this.mesh, { clocks }))
    closers.push(() => this.stop())
  }

  stop(): void {
    this.mesh.stop()
    void this.#listeners.then((listeners) => listeners.close())
  }

  /** The directories at the other ends of the connections to that member. */
  directories(id: string): string[] {
    return this.mesh.identities(id).map(({ incarnation, bootId }) => `${incarnation}/${bootId}`)
  }

  async connected(id: string, directory: string): Promise<void> {
    await eventually(() => this.directories(id).join() === [directory, directory].join())
  }

  async warned(why: RegExp): Promise<Line> {
    await eventually(() => this.warnings.some(({ fields }) => why.test(String(fields.why))))
    return this.warnings.find(({ fields }) => why.test(String(fields.why)))!
  }
}

/** A process that completes the peer handshake and then does nothing. `silent`: it does not even answer a ping. */
async function call(port: number, self: PeerIdentity, to: string, silent: boolean): Promise<WebSocket> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/peer`, { autoPong: !silent })
  closers.push(() => socket.terminate())
  const dialing = new Dialing({ cluster: 'mesh', secret: 's3cret', self }, to)
  await new Promise<void>((connected) => {
    socket.once('message', (challenge: Buffer) => {
      socket.once('message', () => connected())
      socket.send(dialing.answer(challenge))
    })
  })
  return socket
}

it('a node knows what the clocks of its peers show', async () => {
  const [one, two] = (await freePorts(2)) as [number, number]
  const identity = { clusterId: undefined, joined: false, machine, bootId: 1 }
  const node = new Station({ ...identity, node: 'n1', incarnation: 'a' }, one, { n2: two })
  expect(node.mesh.clockOffset('n2')).toBeUndefined()
  const yearMs = 365 * 24 * 3_600_000
  const other = new Station({ ...identity, node: 'n2', incarnation: 'b' }, two, { n1: one }, {}, yearMs)
  const shownBy = (mesh: Mesh, peer: string) => {
    const offset = mesh.clockOffset(peer)
    return offset && systemClock.now() + offset - Date.now()
  }
  const ahead = await eventually(() => shownBy(node.mesh, 'n2'))
  expect(Math.abs(ahead - yearMs)).toBeLessThan(60_000)
  await eventually(() => other.mesh.clockOffset('n1'))
  expect(Math.abs(shownBy(other.mesh, 'n1')!)).toBeLessThan(60_000)
})

it('a node knows that a member runs an older release, until that member has stopped', async () => {
  const [one, two] = (await freePorts(2)) as [number, number]
  const older = { known: MACHINE_VERSION_MIN - 1, allowed: MACHINE_VERSION_MIN - 1, inForce: 3 }
  const node = new Station({ node: 'n1', machine: { ...machine, inForce: 3 } }, one, { n2: two })
  const old = new Station({ node: 'n2', machine: older }, two, { n1: one })
  await eventually(() => node.mesh.outdated().join() === 'n2')
  old.stop()
  await eventually(() => node.mesh.outdated().length === 0)
})

describe('a node that two processes with one id dial', () => {
  const n1 = (incarnation: string, bootId = 1): PeerIdentity => {
    return { node: 'n1', incarnation, bootId, clusterId: undefined, joined: false, machine }
  }

  it('keeps its links to the one that runs, and both sides log which one that is', async () => {
    const [one, two, elsewhere] = (await freePorts(3)) as [number, number, number]
    const node = new Station({ node: 'n2' }, two, { n1: one })
    new Station(n1('real'), one, { n2: two })
    await node.connected('n1', 'real/1')
    expect(node.known).toEqual(['n1 7', 'n1 7'])
    const copy = new Station(n1('copy', 2), elsewhere, { n2: two })
    const told = await copy.warned(/'n1' is already running: directory real, port/)
    expect(told.fields).toMatchObject({ peer: 'n2', url: `ws://127.0.0.1:${two}` })
    expect((await node.warned(/is already running/)).fields).toMatchObject({
      peer: 'n1',
      directory: 'copy',
      place: `port ${elsewhere}`,
    })
    expect(node.directories('n1')).toEqual(['real/1', 'real/1'])
  })

  it('keeps the one that runs, though the other one began later on a copy of the same directory', async () => {
    const [one, two, elsewhere] = (await freePorts(3)) as [number, number, number]
    const node = new Station({ node: 'n2' }, two, { n1: one })
    new Station(n1('real'), one, { n2: two })
    await node.connected('n1', 'real/1')
    const copy = new Station(n1('real', 2), elsewhere, { n2: two })
    await copy.warned(/is already running/)
    expect(node.directories('n1')).toEqual(['real/1', 'real/1'])
  })

  it('lets a member in that has started again while its old link seems to be open', async () => {
    const [one, two] = (await freePorts(2)) as [number, number]
    const node = new Station({ node: 'n2' }, two, { n1: one }, {}, 0, 2_000)
    await eventually(() => node.mesh.down('n1'))
    await call(two, n1('real', 1), 'n2', true)
    await eventually(() => node.directories('n1').join() === 'real/1')
    await call(two, n1('real', 2), 'n2', false)
    await eventually(() => node.directories('n1').join() === 'real/2')
    expect(node.warnings.filter(({ fields }) => fields.directory !== 'real')).toEqual([])
  })

  it('prefers the one at the address that it has for the member while no cluster is bootstrapped', async () => {
    const [one, two, elsewhere] = (await freePorts(3)) as [number, number, number]
    const node = new Station({ node: 'n2' }, two, { n1: one })
    const other = new Station(n1('other'), elsewhere, { n2: two })
    await eventually(() => node.directories('n1').join() === 'other/1')
    new Station(n1('real'), one, { n2: two })
    await node.connected('n1', 'real/1')
    await other.warned(/'n1' (is directory real now|is already running: directory real)/)
  })

  it('prefers the directory that the members list, though another one answers at the address', async () => {
    const [one, two, elsewhere] = (await freePorts(3)) as [number, number, number]
    const node = new Station({ node: 'n2' }, two, { n1: one }, { real: 'listed', other: 'unlisted' })
    const other = new Station(n1('other'), one, { n2: two })
    await node.connected('n1', 'other/1')
    new Station(n1('real'), elsewhere, { n2: two })
    await eventually(() => node.directories('n1').join() === 'real/1')
    await other.warned(/'n1' is directory real now/)
  })

  it('has no link to an empty directory that dials from elsewhere, also while the member is down', async () => {
    const [one, two, elsewhere] = (await freePorts(3)) as [number, number, number]
    const node = new Station({ node: 'n2' }, two, { n1: one }, { real: 'listed', copy: 'unlisted', new: 'unlisted' })
    const copy = new Station(n1('copy'), elsewhere, { n2: two })
    await copy.warned(new RegExp(`'n1' is another directory, and yours does not answer at ws://127.0.0.1:${one}`))
    expect(node.directories('n1')).toEqual([])
    copy.stop()
    // At the address of the member it is accepted without a warning: the disk was replaced.
    const warnings = node.warnings.length
    const emptied = new Station(n1('new'), one, { n2: two })
    await node.connected('n1', 'new/1')
    expect([node.warnings.length, emptied.warnings]).toEqual([warnings, []])
  })
})
