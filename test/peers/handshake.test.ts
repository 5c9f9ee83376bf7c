import { describe, expect, it } from 'vitest'
import { Acceptance, Dialing, HANDSHAKE_BYTES_MAX, type HandshakeOptions, selfOf } from '../../node/peers/handshake.ts'
import { MACHINE_VERSION, MACHINE_VERSION_MIN as MIN } from '../../wire/machine-version.ts'
import { decode, encode } from '../../wire/values/msgpack.ts'

const machine = { known: MACHINE_VERSION, allowed: MACHINE_VERSION, inForce: 3 }
const n1: HandshakeOptions = {
  cluster: 'mesh',
  secret: 's3cret',
  self: { node: 'n1', incarnation: 'a', bootId: 5, clusterId: undefined, joined: false, machine },
}
const n2: HandshakeOptions = {
  ...n1,
  self: { node: 'n2', incarnation: 'b', bootId: 9, clusterId: 'c', joined: true, machine },
}

function shake(dialer: HandshakeOptions, acceptor: HandshakeOptions, to = acceptor.self.node) {
  const acceptance = new Acceptance(acceptor)
  const dialing = new Dialing(dialer, to)
  const { peer, reply } = acceptance.accept(dialing.answer(acceptance.challenge()))
  return { seenByAcceptor: peer, seenByDialer: dialing.complete(reply) }
}

describe('the handshake of peers', () => {
  it('authenticates both sides', () => {
    expect(shake(n1, n2)).toEqual({ seenByAcceptor: n1.self, seenByDialer: n2.self })
  })

  it('of a call covers what is asked, and the address of the caller', () => {
    const accept = (changes: object) => {
      const acceptance = new Acceptance(n2)
      const dialing = new Dialing({ ...n1, self: { ...n1.self, url: 'ws://a:1' } }, { call: 'learner' })
      return acceptance.accept(encode({ ...(decode(dialing.answer(acceptance.challenge())) as object), ...changes }))
    }
    expect(accept({})).toMatchObject({ call: 'learner', peer: { url: 'ws://a:1' } })
    for (const changes of [{ url: 'ws://b:1' }, { call: 'leave' }, { call: null, to: 'n2' }]) {
      expect(() => accept(changes)).toThrow('does not know the cluster secret')
    }
  })

  it('refuses a dialer that does not know the secret', () => {
    expect(() => shake({ ...n1, secret: 'guess' }, n2)).toThrow('does not know the cluster secret')
  })

  it('links the nodes of neighboring steps of a rotation, and ends the old secret with the last', () => {
    const steps = ['old', ['old', 'new'], ['new', 'old'], ['new']]
    const link = (from: number, to: number) => shake({ ...n1, secret: steps[from]! }, { ...n2, secret: steps[to]! })
    for (const step of [0, 1, 2]) {
      expect(link(step, step + 1).seenByDialer).toEqual(n2.self)
      expect(link(step + 1, step).seenByDialer).toEqual(n2.self)
    }
    expect(() => link(0, 3)).toThrow('does not know the cluster secret')
  })

  it('refuses an acceptor that does not know the secret', () => {
    const dialing = new Dialing(n1, 'n2')
    const impostor = new Acceptance({ ...n2, secret: 'guess' })
    dialing.answer(impostor.challenge())
    // The impostor skips its own check and answers with a proof made from the wrong secret.
    const forged = new Dialing({ ...n2, secret: 'guess' }, 'n1').answer(impostor.challenge())
    expect(() => dialing.complete(forged)).toThrow('does not know the cluster secret')
  })

  it('refuses an answer that was recorded in another handshake', () => {
    const first = new Acceptance(n2)
    const recorded = new Dialing(n1, 'n2').answer(first.challenge())
    expect(() => new Acceptance(n2).accept(recorded)).toThrow('does not know the cluster secret')
  })

  it('refuses its own proof sent back', () => {
    const acceptance = new Acceptance(n2)
    const dialing = new Dialing(n1, 'n2')
    const own = dialing.answer(acceptance.challenge())
    expect(() => dialing.complete(own)).toThrow("dialed 'n2' but 'n1' answered")
  })

  const withMachine = (known: number, allowed: number, inForce: number) => ({
    ...n1,
    self: { ...n1.self, machine: { known, allowed, inForce } },
  })

  it('refuses a release that lacks the active machine version, and names the version', () => {
    const old = withMachine(MIN, MIN, MIN)
    const raised = { ...n2, self: { ...n2.self, machine: { ...machine, inForce: MACHINE_VERSION } } }
    for (const shaking of [() => shake(old, raised), () => shake(raised, old)])
      expect(shaking).toThrow(`node 'n1' needs a newer release: its cluster has machine version ${MACHINE_VERSION} in`)
  })

  it.each([
    [
      'an older release',
      withMachine(MIN - 1, MIN - 1, MIN - 1),
      /^to upgrade .* stop all nodes.*: node 'n1' cannot run/,
    ],
    ['the first release', { ...n1, self: { ...n1.self, machine: undefined as never } }, /: node 'n1' cannot run/],
    [
      'a node that is held back further',
      withMachine(MIN, MIN - 1, 3),
      /^remove the option machineVersionMax.* 'n1' is held back/,
    ],
  ])('refuses %s beside this one, and names the remedy first', (_, old, remedy) => {
    const acceptance = new Acceptance(n2)
    expect(() => acceptance.accept(new Dialing(old, 'n2').answer(acceptance.challenge()))).toThrow(remedy)
  })

  it('accepts the previous release with an empty directory, or with a version in force that is older', () => {
    for (const inForce of [3, MIN - 1])
      expect(shake(withMachine(MIN, MIN, inForce), n2).seenByAcceptor.machine.inForce).toBe(inForce)
  })

  it('accepts a node whose operator pins a version below the active one', () => {
    const raised = { ...n2, self: { ...n2.self, machine: { ...machine, inForce: MACHINE_VERSION } } }
    expect(shake(withMachine(MACHINE_VERSION, MIN, MIN), raised).seenByAcceptor.machine.allowed).toBe(MIN)
  })

  it.each([
    ['another cluster', { ...n1, cluster: 'other' }, n2, 'n2', "belongs to cluster 'other'"],
    ['a dialer that expects another node', n1, n2, 'n3', "was looking for node 'n3'"],
  ])('refuses %s', (_, dialer, acceptor, to, message) => {
    expect(() => shake(dialer, acceptor, to)).toThrow(message)
  })

  it.each([
    ['clusterId', { clusterId: 'd' }],
    ['clusterId', { clusterId: null }],
    ['joined', { joined: false }],
  ])('notices a %s that was changed in transit, in either direction', (_, change) => {
    const forge = (frame: Uint8Array) => encode({ ...(decode(frame) as object), ...change })
    const [dialer, acceptor] = [{ ...n1, self: { ...n1.self, clusterId: 'c', joined: true } }, n2]
    const acceptance = new Acceptance(acceptor)
    const dialing = new Dialing(dialer, 'n2')
    const answer = dialing.answer(acceptance.challenge())
    expect(() => acceptance.accept(forge(answer))).toThrow('does not know the cluster secret')
    const { reply } = acceptance.accept(answer)
    expect(() => dialing.complete(forge(reply))).toThrow('does not know the cluster secret')
  })

  it('refuses a directory of another cluster, on whichever side, and one that knows no cluster yet is let in', () => {
    const other = { ...n1, self: { ...n1.self, clusterId: 'd', joined: true } }
    expect(() => shake(other, n2)).toThrow("peer 'n1' belongs to another cluster of this name: d, and not c")
    expect(() => shake(n2, other)).toThrow("peer 'n2' belongs to another cluster of this name: c, and not d")
    // The acceptor has no cluster id to check.
    const dialing = new Dialing(other, 'n2')
    const blind = new Acceptance({ ...n2, self: { ...n2.self, clusterId: undefined } })
    const { reply } = blind.accept(dialing.answer(blind.challenge()))
    expect(dialing.complete(reply).clusterId).toBeUndefined()
    expect(shake(n2, n1).seenByDialer).toEqual(n1.self)
  })

  it('sends the current identity of the directory at each handshake', () => {
    const directory = {
      nodeId: 'n1',
      incarnation: 'a',
      bootId: 5,
      clusterId: undefined as string | undefined,
      joined: false,
    }
    const changing = { ...n1, self: selfOf(directory, undefined, () => machine) }
    expect(shake(changing, n2).seenByAcceptor).toEqual(n1.self)
    directory.clusterId = 'c'
    directory.joined = true
    expect(shake(changing, n2).seenByAcceptor).toMatchObject({ clusterId: 'c', joined: true })
    expect(shake(n2, changing).seenByDialer).toMatchObject({ clusterId: 'c', joined: true })
  })

  it('refuses frames that are too large or no map', () => {
    const acceptance = new Acceptance(n2)
    expect(() => acceptance.accept(new Uint8Array(HANDSHAKE_BYTES_MAX + 1))).toThrow('too large')
    expect(() => acceptance.accept(Uint8Array.of(0x93, 1, 2, 3))).toThrow('not a handshake frame')
    expect(() => acceptance.accept(Uint8Array.of(0xc1))).toThrow(Error)
  })
})

describe('white space around a secret', () => {
  const withSecret = (options: typeof n1, secret: string) => ({ ...options, secret })

  it.each([
    ['s3cret\n', 's3cret'],
    ['s3cret', ' s3cret '],
    ['s3cret\n', 's3cret '],
  ])('is ignored between nodes: %j and %j', (one, other) => {
    shake(withSecret(n1, one), withSecret(n2, other))
  })
})

it('The challenge has the flag without which a dialer of 0.8.0 makes no call', () => {
  expect(decode(new Acceptance(n2).challenge())).toMatchObject({ calls: true })
})
