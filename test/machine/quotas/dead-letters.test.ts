/** Who pays for a dead letter, and how a user deletes its own. The machine is restored after every entry. */
import { describe, expect, it } from 'vitest'
import { PURGE_WORK_MAX } from '../../../node/machine/lifecycle/dead-letters.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { type Client, codeOf, resultOf, World } from '../support/world.ts'
import { quotaScene, USAGE } from './scene.ts'

/** Bob has created the queue `bob.feed`, which Ann may write but not read. */
function subscriberScene(world?: World) {
  const made = quotaScene({ diskBytes: 3 * USAGE }, world)
  const { bob, client } = made
  bob.control({ type: 'declareQueue', queue: 'bob.feed' })
  client.control({ type: 'setUser', user: 'ann', rights: { queues: ['ann.#'], write: ['bob.#'], manage: false } })
  const rejectAll = (queue = 'bob.feed', count = 3) => bob.settle(bob.consume(queue).consumer, 1, count, 'rejected')
  return { ...made, rejectAll, usedByBoth: () => [made.used(), made.used('diskBytes', 'bob')] }
}

function purge(from: Client, origin: string, max = 100, reason?: 'expired') {
  const deadLetters = { origin, max, ...(reason && { reason }) }
  const effects = from.control({ type: 'removeMessages', queue: DEAD_LETTERS, messages: [], deadLetters })
  return codeOf(effects) === 'ok' ? resultOf(effects).count : codeOf(effects)
}

describe('a dead letter', () => {
  it('counts for the creator of its queue, even above the quota and after the queue is deleted', () => {
    const { publish, rejectAll, usedByBoth, limit, bob } = subscriberScene()
    limit({ diskBytes: USAGE }, 'bob')
    publish('#bob.feed', 3)
    expect(usedByBoth()).toEqual([3 * USAGE, 0])
    rejectAll()
    bob.control({ type: 'deleteQueue', queue: 'bob.feed' })
    expect(usedByBoth()).toEqual([0, 3 * USAGE])
  })

  it('counts for that creator also if its publisher has no quota', () => {
    const { publish, rejectAll, usedByBoth, limit, client } = subscriberScene()
    limit({ diskBytes: USAGE }, 'bob')
    publish('#bob.feed', 3, {}, client)
    rejectAll()
    expect(usedByBoth()).toEqual([0, 3 * USAGE])
  })

  it('counts for nobody if the creator has no quota', () => {
    const { publish, rejectAll, usedByBoth } = subscriberScene()
    publish('#bob.feed', 3)
    rejectAll()
    expect(usedByBoth()).toEqual([0, 0])
  })

  it('still counts for a publisher who may read the queue, if the creator has no quota', () => {
    const { publish, rejectAll, usedByBoth, configure } = subscriberScene()
    configure('ann.jobs')
    publish('#ann.jobs', 3)
    rejectAll('ann.jobs')
    expect(usedByBoth()).toEqual([3 * USAGE, 0])
  })
})

describe('a purge of dead letters', () => {
  it('deletes only those of one queue that the user may configure, and frees the quota', () => {
    const { publish, rejectAll, ann, client, used, ready } = subscriberScene()
    ann.control({ type: 'declareQueue', queue: 'ann.jobs' })
    publish('#ann.jobs', 3)
    publish('#bob.feed', 3, {}, client)
    for (const queue of ['bob.feed', 'ann.jobs']) rejectAll(queue)
    expect([purge(ann, 'bob.feed'), purge(ann, 'ann.jobs', 100, 'expired')]).toEqual(['Forbidden', 0])
    expect([purge(ann, 'ann.jobs', 1), used()]).toEqual([1, 2 * USAGE])
    expect([purge(ann, 'ann.jobs'), used(), ready(DEAD_LETTERS)]).toEqual([2, 0, [3]])
  })

  it('does a bounded amount of work', () => {
    const { client, configure } = scene(new World())
    const count = PURGE_WORK_MAX + 5
    configure('q')
    client.publish(...Array<string>(count).fill('#q'))
    client.settle(client.consume('q', count).consumer, 1, count, 'rejected')
    expect([purge(client, 'q', count), purge(client, 'q', count)]).toEqual([PURGE_WORK_MAX, 5])
  })

  it.each([5, { max: 1 }, { origin: 'a b', max: 1 }, { origin: 'q' }, { origin: 'q', max: 1, reason: 'old' }])(
    'rejects %j',
    (deadLetters) => {
      const command = { type: 'removeMessages', queue: DEAD_LETTERS, messages: [], deadLetters } as never
      expect(codeOf(scene().client.control(command))).toBe('Validation')
    },
  )
})
