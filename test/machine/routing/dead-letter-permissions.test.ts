/** A queue's `deadLetter` needs the permissions of the user who set it, for each dead letter. */
import { expect, it } from 'vitest'
import type { DeniedPatterns, UserRights } from '../../../wire/model/permissions/types.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { codeOf } from '../support/world.ts'

const OWN = { read: ['jobs'], configure: ['jobs'], write: ['jobs'], publish: [] }
const WIDE = { ...OWN, write: ['jobs', 'theirs', 'amq.fanout'], publish: ['failed'] }

/** The user `ann` sends the dead letters of `jobs` to `theirs`. */
function forwarding(deadLetter: SettingChanges['deadLetter'] = 'theirs', version?: number) {
  const world = new MirroredWorld()
  const all = scene(world, version)
  const { client, send, ready } = all
  const permit = (user: string, rights: UserRights, denied: DeniedPatterns = {}) =>
    client.control({ type: 'setUser', user, rights, denied })
  const declare = (user: string) =>
    codeOf(world.open({ user }).control({ type: 'configureQueue', queue: 'jobs', settings: { deadLetter } }))
  client.queue('theirs', 'failed')
  client.control({ type: 'bindExchange', exchange: 'amq.fanout', queue: 'theirs', key: '' })
  permit('ann', WIDE)
  expect(declare('ann')).toBe('ok')
  /** Rejects a message, and returns the queue that has got it. */
  function fail(): string[] {
    const queues = ['theirs', DEAD_LETTERS].filter((queue) => world.machine.queues.stats(queue))
    const before = ready(...queues)
    send('jobs', {})
    const { consumer } = client.consume('jobs')
    client.settle(consumer, 1, 1, 'rejected')
    client.control({ type: 'cancel', consumer })
    return queues.filter((queue, i) => ready(queue)[0]! > before[i]!)
  }
  return { ...all, world, permit, declare, fail }
}

it.each(['theirs', { topic: 'failed' }, { exchange: '', key: 'theirs' }, { exchange: 'amq.fanout', key: 'k' }])(
  'dead letters for %j go to the default queue while the permission for the target or the source is revoked',
  (deadLetter) => {
    const { permit, fail } = forwarding(deadLetter)
    const targets = [OWN, WIDE, { ...WIDE, read: [] }].map((rights) => permit('ann', rights) && fail())
    expect(targets).toEqual([[DEAD_LETTERS], ['theirs'], [DEAD_LETTERS]])
  },
)

it('the target cannot be deleted while a permitted queue names it, and the error says which', () => {
  const { world, client, permit, fail, set } = forwarding()
  const remove = () => client.control({ type: 'deleteQueue', queue: 'theirs' })
  set('other.*', { deadLetter: 'theirs' })
  expect(JSON.stringify(remove())).toContain("names it: the queue 'jobs', the override for 'other.*'")
  set('other.*', null)
  permit('ann', OWN)
  expect(codeOf(remove())).toBe('ok')
  expect([world.machine.queues.stats('jobs')!.deadLetter, fail()]).toEqual([undefined, [DEAD_LETTERS]])
})

it('repeating the declaration restores the forwarding only for a user with the permission', () => {
  const { permit, declare, fail } = forwarding()
  permit('ann', OWN)
  expect([declare('ann'), fail()]).toEqual(['ok', [DEAD_LETTERS]])
  permit('bob', WIDE)
  expect([declare('bob'), fail()]).toEqual(['ok', ['theirs']])
})

it.each([
  [WIDE, 'theirs'],
  [OWN, DEAD_LETTERS],
])('removing the user changes nothing: %j', (rights, target) => {
  const { client, permit, fail } = forwarding()
  permit('ann', rights)
  expect([codeOf(client.control({ type: 'removeUser', user: 'ann' })), fail()]).toEqual(['ok', [target]])
})

it("an operator's override and an admin's setting do not depend on the permissions", () => {
  const { permit, set, fail } = forwarding()
  permit('ann', { ...OWN, admin: true })
  expect(fail()).toEqual(['theirs'])
  permit('ann', { admin: false })
  set('jobs', { deadLetter: 'theirs' })
  expect(fail()).toEqual(['theirs'])
})

it.each([
  ['had the permission', WIDE, {}, ['theirs', DEAD_LETTERS]],
  ['lacked it', OWN, {}, ['theirs', 'theirs']],
  ['was denied it', WIDE, { write: ['theirs'] }, [DEAD_LETTERS, DEAD_LETTERS]],
])('a setting whose creator %s at the upgrade', (_, rights, denied, expected) => {
  const { world, permit, fail } = forwarding('theirs', 6)
  permit('ann', rights, denied)
  expect(fail()).toEqual(['theirs'])
  world.raise(7)
  const upgraded = fail()
  permit('ann', OWN)
  expect([...upgraded, ...fail()]).toEqual(expected)
})
