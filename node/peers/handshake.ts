/**
 * Mutual authentication of two nodes, before a connection carries any message. Both prove that they know the cluster
 * secret, with an HMAC over fresh nonces and both node ids. This defeats replay and reflection, and the secret is never
 * sent. Nodes with different cluster ids get no connection, even with the same secret: their logs would mix.
 *
 *     acceptor → dialer   { version, nonce, calls }
 *     dialer → acceptor   { version, cluster, nonce, node, to, incarnation, bootId, clusterId | nil, joined, proof }
 *     acceptor → dialer   { node, incarnation, bootId, clusterId | nil, joined, proof }
 *
 * A dialer that makes a call (member-calls.ts) knows only an address, so its `to` is empty. It adds `call`, and its HMAC
 * also covers that and its own URL.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { PREVIOUS_RELEASE, RELEASE } from '../../wire/release.ts'
import { decode, encode } from '../../wire/values/msgpack.ts'
import { parseMemberUrl } from '../config/address.ts'
import { PEER_VERSION } from './envelope.ts'

/** The largest handshake frame. A longer one does not come from a peer. */
export const HANDSHAKE_BYTES_MAX = 4096

/** The machine versions that a node supports, is allowed to use and currently uses, as it reports them to its peers. */
export interface MachineVersions {
  /** The newest machine version that the node's release supports. */
  readonly known: number
  readonly allowed: number
  readonly inForce: number
}

/**
 * What a node asks of another one outside the mesh. `identify` asks nothing but the handshake. The others are for the
 * leader: to add the caller in a role (`Member.joinsAs`), to store a member's `address`, or to let it `leave`.
 */
const memberCalls = ['identify', 'learner', 'voter', 'voterIfNeeded', 'address', 'leave'] as const
export type MemberCall = (typeof memberCalls)[number]

export interface PeerIdentity {
  readonly node: string
  readonly incarnation: string
  readonly bootId: number
  /** The id of the cluster that the node's data directory belongs to. Undefined until the node has learned it. */
  readonly clusterId: string | undefined
  /**
   * True if the node's data directory has ever been in the cluster's membership, even if it has been replaced since.
   */
  readonly joined: boolean
  /** The node's versions of the state machine. The handshake's HMAC does not cover this field. */
  readonly machine: MachineVersions
  /**
   * The node's address and the path of its data directory, for the log lines of other nodes. The handshake's HMAC does
   * not cover this field.
   */
  readonly place?: string | undefined
  /** The address that the node advertises. The HMAC covers it only in a call. */
  readonly url?: string | undefined
  /**
   * The receiver's newest boot id, according to the sender's log. If the receiver's data directory does not know that
   * boot, the directory is an old copy. The handshake's HMAC does not cover this field.
   */
  readonly knownBoot?: number | undefined
}

export interface HandshakeOptions {
  readonly cluster: string
  /** Of a list, the node dials with the first, and accepts each. */
  readonly secret: string | readonly string[]
  /** This node's identity. Each handshake reads it again, because the cluster id may become known later. */
  readonly self: PeerIdentity
  /**
   * Returns the newest boot id that this node's log has for `node`. It is sent to that node, so that the node can
   * detect that its data directory is an old copy.
   */
  readonly knownBootOf?: (node: string) => number | undefined
  /** Called when a peer that knows the secret is refused, because it is too old or held back too far. */
  readonly onOutdated?: (node: string) => void
  /** Called when a peer that knows the secret dials this node, and belongs to another cluster of the same name. */
  readonly onForeign?: (node: string) => void
}

/** The description of where a node runs (`place`) is cut to this length, so that it fits into a handshake frame. */
const PLACE_LENGTH_MAX = 300

/** The cluster id, `joined` and the machine versions are getters, since they may change while the node runs. */
export function selfOf(
  directory: Pick<PeerIdentity, 'incarnation' | 'bootId' | 'clusterId' | 'joined'> & { readonly nodeId: string },
  place: string | undefined,
  machine: () => MachineVersions,
  url?: string,
): PeerIdentity {
  return {
    get machine() {
      return machine()
    },
    ...(place !== undefined && { place: place.slice(0, PLACE_LENGTH_MAX) }),
    ...(url !== undefined && { url }),
    node: directory.nodeId,
    incarnation: directory.incarnation,
    bootId: directory.bootId,
    get clusterId() {
      return directory.clusterId
    },
    get joined() {
      return directory.joined
    },
  }
}

export function isOfAnotherCluster(own: PeerIdentity, peer: PeerIdentity): boolean {
  return own.clusterId !== undefined && peer.clusterId !== undefined && own.clusterId !== peer.clusterId
}

/** The handshake of the node that accepts a connection: it sends a challenge, then verifies the answer and replies. */
export class Acceptance {
  readonly #options: HandshakeOptions
  readonly #nonce = randomBytes(16).toString('hex')

  constructor(options: HandshakeOptions) {
    this.#options = options
  }

  /** A dialer of 0.8.0 makes no call unless the challenge has `calls`. The flag goes after the release 0.9.0. */
  challenge(): Uint8Array {
    return encode({ version: PEER_VERSION, nonce: this.#nonce, calls: true })
  }

  /** Checks the dialer's answer. Throws an Error that says what is wrong. */
  accept(answer: Uint8Array): { peer: PeerIdentity; call: MemberCall | undefined; reply: Uint8Array } {
    const { cluster } = this.#options
    const self = { ...this.#options.self }
    const received = fields(answer)
    const who = nameOf(received.node)
    if (received.version !== PEER_VERSION) {
      throw new Error(`${who} uses peer version ${String(received.version)}, and not ${PEER_VERSION}`)
    }
    if (received.cluster !== cluster) {
      throw new Error(`${who} belongs to cluster '${String(received.cluster)}', and '${self.node}' to '${cluster}'`)
    }
    const call = memberCalls.find((each) => each === received.call)
    if (call === undefined && received.to !== self.node)
      throw new Error(`${who} was looking for node '${String(received.to)}', this is '${self.node}'`)
    const peer = identity(received)
    const nonces = [this.#nonce, String(received.nonce)]
    const wanted = call === undefined ? self.node : [call, peer.url]
    // The reply uses the dialer's secret. So whoever knows an old one gets no HMAC on which to test guesses of the new.
    const secret = [this.#options.secret]
      .flat()
      .find((each) => isProof(received.proof, proof(each, 'dialer', cluster, nonces, peer, wanted)))
    if (secret === undefined) throw new Error(`${who} does not know the cluster secret`)
    if (isOfAnotherCluster(self, peer)) this.#options.onForeign?.(peer.node)
    checkCluster(self, peer)
    checkMachine(this.#options, peer)
    const own = proof(secret, 'acceptor', cluster, nonces, self, peer.node)
    return { peer, call, reply: encode({ ...toWire(this.#options, self, peer.node), proof: own }) }
  }
}

/** The handshake of the node that dials: it answers the challenge, then verifies the other node's reply. */
export class Dialing {
  readonly #options: HandshakeOptions
  readonly #secret: string
  readonly #to: string
  readonly #call: MemberCall | undefined
  readonly #nonce = randomBytes(16).toString('hex')
  #nonces: readonly string[] = []

  /** `to` is the id of the node that must answer, or the call that any node may answer. */
  constructor(options: HandshakeOptions, to: string | { readonly call: MemberCall }) {
    this.#options = options
    this.#secret = [options.secret].flat()[0]!
    this.#to = typeof to === 'string' ? to : ''
    this.#call = typeof to === 'string' ? undefined : to.call
  }

  answer(challenge: Uint8Array): Uint8Array {
    const { cluster } = this.#options
    const self = { ...this.#options.self }
    const challenged = fields(challenge)
    if (challenged.version !== PEER_VERSION)
      throw new Error(`peer version ${String(challenged.version)} is not ${PEER_VERSION}`)
    this.#nonces = [String(challenged.nonce), this.#nonce]
    const call = this.#call
    const own = proof(
      this.#secret,
      'dialer',
      cluster,
      this.#nonces,
      self,
      call === undefined ? this.#to : [call, self.url],
    )
    const sent = { ...toWire(this.#options, self, this.#to), ...(call && { call }) }
    return encode({ version: PEER_VERSION, cluster, nonce: this.#nonce, to: this.#to, ...sent, proof: own })
  }

  /** Verifies the reply of the dialed node. Throws an Error that says what is wrong. */
  complete(reply: Uint8Array): PeerIdentity {
    const { cluster, self } = this.#options
    const received = fields(reply)
    const peer = identity(received)
    if (this.#call === undefined && peer.node !== this.#to)
      throw new Error(`dialed '${this.#to}' but '${peer.node}' answered`)
    if (!isProof(received.proof, proof(this.#secret, 'acceptor', cluster, this.#nonces, peer, self.node))) {
      throw new Error(`${nameOf(peer.node)} does not know the cluster secret`)
    }
    checkCluster(self, peer)
    checkMachine(this.#options, peer)
    return peer
  }
}

function proof(
  secret: string,
  side: 'dialer' | 'acceptor',
  cluster: string,
  nonces: readonly string[],
  sender: PeerIdentity,
  receiver: string | readonly (string | undefined)[],
): string {
  const { node, incarnation, bootId, clusterId = null, joined } = sender
  const signed = [side, cluster, ...nonces, node, incarnation, bootId, clusterId, joined, receiver]
  return createHmac('sha256', trimmed(secret)).update(JSON.stringify(signed)).digest('hex')
}

/** An unknown cluster id becomes null, since MessagePack has no undefined. */
function toWire({ knownBootOf }: HandshakeOptions, self: PeerIdentity, receiver: string): object {
  const knownBoot = knownBootOf?.(receiver)
  return { ...self, clusterId: self.clusterId ?? null, ...(knownBoot !== undefined && { knownBoot }) }
}

function checkCluster(own: PeerIdentity, peer: PeerIdentity): void {
  if (!isOfAnotherCluster(own, peer)) return
  const { node, clusterId } = peer
  throw new Error(`peer '${node}' belongs to another cluster of this name: ${clusterId}, and not ${own.clusterId}`)
}

/**
 * Throws if the peer is older than the previous release or held back to such a version, since a leader would raise the
 * version over its head. The version in force says nothing about that: a node with an empty directory has the first one.
 * The remedy comes first, since the peer logs only the 123 bytes that fit into a close frame.
 *
 * Also throws if either node's release does not support the machine version that is active on the other. Such a node
 * could not apply the log, so it is rejected before replication starts.
 */
function checkMachine({ self: own, onOutdated }: HandshakeOptions, peer: PeerIdentity): void {
  const { known, allowed } = peer.machine
  if (allowed < MACHINE_VERSION_MIN) onOutdated?.(peer.node)
  if (known < MACHINE_VERSION_MIN) {
    throw new Error(
      `to upgrade from a release before ${PREVIOUS_RELEASE}, stop all nodes, make a cold copy, and start all with ${RELEASE}: ` +
        `node '${peer.node}' cannot run beside node '${own.node}' (docs/operations/upgrade.md#upgrade-with-a-stop)`,
    )
  }
  if (allowed < MACHINE_VERSION_MIN) {
    throw new Error(
      `remove the option machineVersionMax, and finalize the upgrade to ${PREVIOUS_RELEASE}: node '${peer.node}' ` +
        `is held back at machine version ${allowed}, and node '${own.node}' of ${RELEASE} needs ${MACHINE_VERSION_MIN}`,
    )
  }
  for (const [{ machine }, other] of [
    [own, peer],
    [peer, own],
  ] as const) {
    if (machine.inForce <= other.machine.known) continue
    throw new Error(
      `node '${other.node}' needs a newer release: its cluster has machine version ${machine.inForce} in force`,
    )
  }
}

function isProof(received: unknown, expected: string): boolean {
  const given = Buffer.from(typeof received === 'string' ? received : '')
  const wanted = Buffer.from(expected)
  return given.length === wanted.length && timingSafeEqual(given, wanted)
}

/** Removes the white space that a file or an environment variable may leave around the cluster secret. */
function trimmed(secret: string): string {
  return secret.trim() || secret
}

/** The unverified id that a node claims, for log lines. */
function nameOf(node: unknown): string {
  return typeof node === 'string' && /^[\w-]{1,63}$/.test(node) ? `node '${node}'` : 'a node without a name'
}

function identity(received: Record<string, unknown>): PeerIdentity {
  const { node, incarnation, bootId, clusterId, joined, place, machine, knownBoot } = received
  if (
    typeof node !== 'string' ||
    typeof incarnation !== 'string' ||
    !Number.isSafeInteger(bootId) ||
    (clusterId !== null && typeof clusterId !== 'string') ||
    typeof joined !== 'boolean'
  ) {
    throw new Error('peer sent no valid identity')
  }
  const url = parseMemberUrl(received.url)
  return {
    ...(url !== undefined && { url }),
    node,
    incarnation,
    bootId: bootId as number,
    clusterId: clusterId ?? undefined,
    joined,
    machine: readMachine(machine),
    ...(typeof place === 'string' && { place: place.slice(0, PLACE_LENGTH_MAX) }),
    ...(Number.isSafeInteger(knownBoot) && { knownBoot: knownBoot as number }),
  }
}

/** A node that reports no versions supports none that this release serves. */
function readMachine(received: unknown): MachineVersions {
  const { known, allowed, inForce } = (received ?? {}) as MachineVersions
  const isValid = [known, allowed, inForce].every(Number.isSafeInteger)
  return isValid ? { known, allowed, inForce } : { known: 0, allowed: 0, inForce: 0 }
}

function fields(frame: Uint8Array): Record<string, unknown> {
  if (frame.length > HANDSHAKE_BYTES_MAX) throw new Error('handshake frame too large')
  const value = decode(frame)
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Error('not a handshake frame')
  return value as Record<string, unknown>
}
