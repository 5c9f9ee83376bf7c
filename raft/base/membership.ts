/**
 * The members of the cluster: the value, its bytes in a log entry, and the history of memberships in the log (§6).
 * raft/roles/membership-change.ts makes the changes.
 *
 * A member is a pair (id, incarnation). A wiped directory under a known id is a different member, so no quorum relies
 * on the votes and entries that it has lost (trap 19). The newest membership takes effect as soon as it is in the log,
 * committed or not. If truncation removes it, the previous membership takes effect again (trap 18).
 */
import { invariant } from './invariant.ts'
import type { Electorate } from './quorum.ts'
import { type Entry, EntryType, type Incarnation, type LogIndex, type NodeId } from './types.ts'

export interface Member {
  readonly id: NodeId
  readonly incarnation: Incarnation
  /** The address at which the other members reach this one. Raft only stores it. */
  readonly url?: string | undefined
  /** Addresses that a member with this id has left, oldest first. Absent if there are none. */
  readonly formerUrls?: readonly string[]
  /** On a learner that has joined by itself: the role that it has asked for. Raft only stores it. */
  readonly joinsAs?: 'learner' | 'voter' | 'voterIfNeeded'
  /** On a removed member: the leader removed it by itself, so it may join again. Without a reason, a removal is final. */
  readonly reason?: 'vanished'
}

export interface Membership extends Electorate<Member> {
  /** The cluster's unique id. Its first leader generates it for log entry 1, and it never changes. */
  readonly clusterId: string
  /** The members that get the log and answer vote requests (trap 17), but count in no quorum and never campaign. */
  readonly learners: readonly Member[]
  /**
   * The version of the rules by which the state machine applies the entries after this one. Absent in the first
   * version.
   */
  readonly machineVersion?: number
  /** The members with an address that were removed last, oldest first. Absent if there are none. */
  readonly removed?: readonly Member[]
}

/** All members that get the log. An id that is both voter and outgoing voter appears twice. */
export function allMembers(membership: Membership | undefined): readonly Member[] {
  return membership === undefined ? [] : [...membership.voters, ...membership.votersOutgoing, ...membership.learners]
}

/** The ids of all members, each once. */
export function memberIds(...memberships: readonly (Membership | undefined)[]): NodeId[] {
  return [...new Set(memberships.flatMap(allMembers).map(({ id }) => id))]
}

export function isSameMember(one: Member, other: Member): boolean {
  return one.id === other.id && one.incarnation === other.incarnation
}

export function isAmong(members: readonly Member[], member: Member): boolean {
  return members.some((other) => isSameMember(member, other))
}

/** The removed members that may join again by themselves. */
export function vanishedMembers(membership: Membership | undefined): readonly Member[] {
  return membership?.removed?.filter(({ reason }) => reason === 'vanished') ?? []
}

/** Whether this member, with exactly this incarnation, is a voter. */
export function isVoter(membership: Membership, member: Member): boolean {
  return isAmong(membership.voters, member) || isAmong(membership.votersOutgoing, member)
}

/** Whether the membership lists this node id only with other incarnations, as after a wiped disk (trap 19). */
export function isImpostor(membership: Membership, { id, incarnation }: Member): boolean {
  const known = allMembers(membership).filter((member) => member.id === id)
  return known.length > 0 && !known.some((member) => member.incarnation === incarnation)
}

/**
 * The formats of a membership: the first one, the one with a machine version, the one with addresses, and the newest, which
 * has the reasons of removals and the role `voterIfNeeded`. They are on disk and on the wire: keep a reader for each. A
 * release stops when it reads a format that it does not know, before it applies an entry. So a membership is written in the
 * oldest one that holds it.
 */
const FIRST_FORMAT = 1
const SECOND_FORMAT = 2
const THIRD_FORMAT = 3
const FORMAT_VERSION = 4

/** The codes of `Member.joinsAs` and `Member.reason`. Never renumber them. */
const JOINS_AS = [undefined, 'learner', 'voter', 'voterIfNeeded'] as const
const REASONS = [undefined, 'vanished'] as const

/**
 * Format u8; machine version u16, from format 2 on; cluster id; then the lists of voters, outgoing voters and learners,
 * and from format 3 on that of removed members. A list is a u16 count followed by id and incarnation of each member, from
 * format 3 on by its URL, which may be empty, `joinsAs` as a u8, and its former URLs after their count as a u8, and in
 * format 4 by `reason` as a u8. A string is a u16 length followed by UTF-8.
 */
export function encodeMembership(membership: Membership): Uint8Array {
  const { machineVersion, removed = [] } = membership
  const lists = [membership.voters, membership.votersOutgoing, membership.learners]
  const format = formatOf(membership)
  const bytes: number[] = [format]
  if (format > FIRST_FORMAT) {
    invariant(machineVersion !== undefined, 'membership: addresses without a machine version')
    putUint16(bytes, machineVersion)
  }
  putString(bytes, membership.clusterId)
  for (const list of format >= THIRD_FORMAT ? [...lists, removed] : lists) {
    putUint16(bytes, list.length)
    for (const { id, incarnation, url = '', joinsAs, formerUrls = [], reason } of list) {
      putString(bytes, id)
      putString(bytes, incarnation)
      if (format < THIRD_FORMAT) continue
      putString(bytes, url)
      bytes.push(JOINS_AS.indexOf(joinsAs), formerUrls.length)
      for (const former of formerUrls) putString(bytes, former)
      if (format > THIRD_FORMAT) bytes.push(REASONS.indexOf(reason))
    }
  }
  return Uint8Array.from(bytes)
}

function formatOf(membership: Membership): number {
  const { machineVersion, removed = [] } = membership
  const members = [...allMembers(membership), ...removed]
  if (members.some(({ joinsAs, reason }) => joinsAs === 'voterIfNeeded' || reason)) return FORMAT_VERSION
  if (removed.length > 0 || members.some(({ url, joinsAs }) => url || joinsAs)) return THIRD_FORMAT
  return machineVersion === undefined ? FIRST_FORMAT : SECOND_FORMAT
}

function putUint16(bytes: number[], value: number): void {
  invariant(value <= 0xffff, () => `membership: ${value} does not fit in 16 bits`)
  bytes.push(value & 0xff, value >> 8)
}

function putString(bytes: number[], text: string): void {
  const encoded = new TextEncoder().encode(text)
  putUint16(bytes, encoded.length)
  for (const byte of encoded) bytes.push(byte)
}

/**
 * Decodes the data of a membership entry. Throws InvariantError for an unknown version or shape: the log is
 * checksummed, so such bytes are not damaged but were written this way.
 */
export function decodeMembership(data: Uint8Array): Membership {
  const reader = new Reader(data)
  const format = reader.uint8()
  const isKnown = format >= FIRST_FORMAT && format <= FORMAT_VERSION
  invariant(isKnown, () => `membership: format ${format} is unknown to this program`)
  const raised = format !== FIRST_FORMAT && { machineVersion: reader.uint16() }
  const clusterId = reader.text()
  const voters = reader.members(format)
  const votersOutgoing = reader.members(format)
  const learners = reader.members(format)
  const removed = format >= THIRD_FORMAT ? reader.members(format) : []
  reader.end()
  invariant(voters.length > 0, 'membership: without voters')
  return { clusterId, voters, votersOutgoing, learners, ...raised, ...(removed.length > 0 && { removed }) }
}

class Reader {
  readonly #data: Uint8Array
  #at = 0

  constructor(data: Uint8Array) {
    this.#data = data
  }

  #take(length: number): Uint8Array {
    const start = this.#at
    this.#at += length
    invariant(this.#at <= this.#data.length, 'membership: ends too early')
    return this.#data.subarray(start, this.#at)
  }

  uint8(): number {
    return this.#take(1)[0]!
  }

  uint16(): number {
    const bytes = this.#take(2)
    return bytes[0]! | (bytes[1]! << 8)
  }

  text(): string {
    return new TextDecoder().decode(this.#take(this.uint16()))
  }

  members(format: number): Member[] {
    return Array.from({ length: this.uint16() }, () => ({
      id: this.text(),
      incarnation: this.text(),
      ...(format >= THIRD_FORMAT && this.#address()),
      ...(format > THIRD_FORMAT && this.#reason()),
    }))
  }

  #reason(): Pick<Member, 'reason'> {
    const code = this.uint8()
    invariant(code < REASONS.length, () => `membership: the reason ${code} is unknown`)
    const reason = REASONS[code]
    return reason === undefined ? {} : { reason }
  }

  #address(): Omit<Member, 'id' | 'incarnation'> {
    const [url, code] = [this.text(), this.uint8()]
    invariant(code < JOINS_AS.length, () => `membership: the role ${code} is unknown`)
    const joinsAs = JOINS_AS[code]
    const formerUrls = Array.from({ length: this.uint8() }, () => this.text())
    return { ...(url !== '' && { url }), ...(joinsAs && { joinsAs }), ...(formerUrls.length > 0 && { formerUrls }) }
  }

  end(): void {
    invariant(this.#at === this.#data.length, 'membership: bytes are left over')
  }
}

/**
 * The memberships that the log holds, newest last, and the one that was in effect at its base.
 *
 * Invariants:
 * 1. Indexes increase.
 * 2. Each of these entries is of type membership.
 */
export class MembershipHistory {
  readonly #held: { readonly entry: Entry; readonly membership: Membership }[] = []

  /** The newest membership in the log, committed or not. Undefined until this node has the cluster's first entry. */
  get current(): Membership | undefined {
    return this.#held.at(-1)?.membership
  }

  /** The membership before the current one, if the log still holds it. */
  get previous(): Membership | undefined {
    return this.#held.at(-2)?.membership
  }

  /** The log index of the current membership; 0 until this node holds entry 1. */
  get currentIndex(): LogIndex {
    return this.#held.at(-1)?.entry.index ?? 0
  }

  adopt(entry: Entry): void {
    const newest = this.currentIndex
    invariant(entry.index > newest, () => `invariant 1: membership ${entry.index} after ${newest}`)
    invariant(entry.type === EntryType.membership, () => `invariant 2: entry ${entry.index} is not a membership`)
    this.#held.push({ entry, membership: decodeMembership(entry.data) })
  }

  /** The entry of the membership that was in effect when the log ended at `index`. */
  entryAt(index: LogIndex): Entry | undefined {
    return this.#held.findLast(({ entry }) => entry.index <= index)?.entry
  }

  /** Drops the memberships up to the compaction point `index`, except the one that was in effect there. */
  compact(index: LogIndex): void {
    const inForce = this.#held.findLastIndex(({ entry }) => entry.index <= index)
    if (inForce > 0) this.#held.splice(0, inForce)
  }

  /** Restarts the history after a checkpoint. `entry` is the membership that was in effect there. */
  reset(entry: Entry): void {
    this.#held.length = 0
    this.adopt(entry)
  }

  /** Drops the memberships from `index` on, after the log was truncated (trap 18). Returns true if there were any. */
  truncateFrom(index: LogIndex): boolean {
    const before = this.#held.length
    while (this.currentIndex >= index) this.#held.pop()
    return this.#held.length < before
  }
}
