import { describe, expect, test } from 'vitest'
import {
  decodeMembership,
  encodeMembership,
  isImpostor,
  isVoter,
  type Membership,
  MembershipHistory,
} from '../../raft/base/membership.ts'
import { type Entry, EntryType, InvariantError } from '../../raft/index.ts'
import { fc } from '../support/property.ts'

const member = fc.record({ id: fc.string(), incarnation: fc.string({ unit: 'grapheme' }) })
const membership: fc.Arbitrary<Membership> = fc.record({
  clusterId: fc.string(),
  voters: fc.array(member, { minLength: 1, maxLength: 5 }),
  votersOutgoing: fc.array(member, { maxLength: 5 }),
  learners: fc.array(member, { maxLength: 5 }),
})

function of(...ids: string[]): Membership {
  const voters = ids.map((id) => ({ id, incarnation: `${id}.1` }))
  return { clusterId: 'c', voters, votersOutgoing: [], learners: [] }
}

function entryOf(index: number, value: Membership): Entry {
  return { index, term: 1, type: EntryType.membership, data: encodeMembership(value) }
}

describe('the bytes of a membership', () => {
  test('have a fixed form, since disks and other nodes hold them', () => {
    const bytes = encodeMembership({
      clusterId: 'c',
      voters: [{ id: 'n1', incarnation: 'ä' }],
      votersOutgoing: [],
      learners: [{ id: 'x', incarnation: '' }],
    })
    const [version, cluster, voters, outgoing, learners] = [
      '01',
      '010063',
      '010002006e310200c3a4',
      '0000',
      '0100010078' + '0000',
    ]
    expect(Buffer.from(bytes).toString('hex')).toBe(`${version}${cluster}${voters}${outgoing}${learners}`)
  })

  test('have format 3 only with addresses or removed members, whose removal is final', () => {
    const plain = { ...of('a'), machineVersion: 10 }
    const learners = [{ id: 'b', incarnation: 'i', url: 'u', joinsAs: 'voter', formerUrls: ['v'] } as const]
    const value = { ...plain, learners, removed: [{ id: 'c', incarnation: 'j' }] }
    const lists = [
      '0100' + '010061' + '0300612e31' + '00000000',
      '0000',
      '0100010062010069' + '01007502' + '01010076',
      '010001006301006a00000000',
    ]
    expect(encodeMembership(plain)[0]).toBe(2)
    expect(Buffer.from(encodeMembership(value)).toString('hex')).toBe(`030a00010063${lists.join('')}`)
    expect(decodeMembership(encodeMembership(value))).toEqual(value)
  })

  test.each([
    [{ removed: [{ id: 'c', incarnation: 'j', reason: 'vanished' }] }, '0000' + '010001006301006a0000000001'],
    [{ learners: [{ id: 'c', incarnation: 'j', joinsAs: 'voterIfNeeded' }] }, '010001006301006a0000030000' + '0000'],
  ] as const)('have format 4 only with what the previous release cannot read: %j', (more, lists) => {
    const value = { ...of('a'), machineVersion: 11, ...more }
    const hex = `040b00010063${'0100' + '010061' + '0300612e31' + '0000000000'}0000${lists}`
    expect(Buffer.from(encodeMembership(value)).toString('hex')).toBe(hex)
    expect(decodeMembership(Buffer.from(hex, 'hex'))).toEqual(value)
  })

  test('give back what was encoded', async () => {
    await fc.assert(
      fc.property(membership, (value) => {
        expect(decodeMembership(encodeMembership(value))).toEqual(value)
      }),
    )
  })

  test('end the process if their version or shape is unknown, and are never guessed at', () => {
    const bytes = encodeMembership(of('n1', 'n2'))
    expect(() => decodeMembership(Uint8Array.of(2, ...bytes.slice(1)))).toThrow(InvariantError)
    expect(() => decodeMembership(Uint8Array.of(...bytes, 0))).toThrow(InvariantError)
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decodeMembership(bytes.slice(0, length))).toThrow(InvariantError)
    }
  })

  test('are rejected without a voter, since no quorum could ever be counted', () => {
    const bytes = encodeMembership({ clusterId: 'c', voters: [], votersOutgoing: [], learners: [] })
    expect(() => decodeMembership(bytes)).toThrow('without voters')
  })
})

describe('voters and impostors', () => {
  const joint: Membership = {
    clusterId: 'c',
    voters: [{ id: 'n1', incarnation: 'new' }],
    votersOutgoing: [{ id: 'n1', incarnation: 'old' }],
    learners: [{ id: 'n2', incarnation: 'a' }],
  }

  test('voters of both lists count, learners do not, and only the listed incarnation counts', () => {
    expect(isVoter(joint, { id: 'n1', incarnation: 'new' })).toBe(true)
    expect(isVoter(joint, { id: 'n1', incarnation: 'old' })).toBe(true)
    expect(isVoter(joint, { id: 'n1', incarnation: 'other' })).toBe(false)
    expect(isVoter(joint, { id: 'n2', incarnation: 'a' })).toBe(false)
  })

  test('an impostor has a listed id and an unlisted incarnation; a node with an unknown id is no impostor', () => {
    expect(isImpostor(joint, { id: 'n1', incarnation: 'old' })).toBe(false)
    expect(isImpostor(joint, { id: 'n2', incarnation: 'b' })).toBe(true)
    expect(isImpostor(joint, { id: 'n9', incarnation: 'b' })).toBe(false)
  })
})

describe('the history of memberships', () => {
  test('the newest membership is in effect, and after a truncation of the log the one before it (trap 18)', () => {
    const history = new MembershipHistory()
    expect(history.current).toBeUndefined()
    history.adopt(entryOf(1, of('n1')))
    history.adopt(entryOf(5, of('n1', 'n2')))
    expect(history.current).toEqual(of('n1', 'n2'))
    history.truncateFrom(6)
    expect(history.current).toEqual(of('n1', 'n2'))
    history.truncateFrom(5)
    expect(history.current).toEqual(of('n1'))
    history.truncateFrom(1)
    expect(history.current).toBeUndefined()
  })

  test('an entry out of order or of another type is rejected', () => {
    const history = new MembershipHistory()
    history.adopt(entryOf(3, of('n1')))
    expect(() => history.adopt(entryOf(3, of('n1')))).toThrow('invariant 1')
    expect(() => history.adopt({ ...entryOf(4, of('n1')), type: EntryType.command })).toThrow('invariant 2')
  })
})
