// @needs simulation
/** Whatever one customer does, the stored bytes stay within the quota, and the other gets its order through. */
import { execFile } from 'node:child_process'
import path from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { mutate } from '../../../simulation/mutation.ts'
import { fc, runs } from '../../../support/property.ts'
import { runCustomers } from './run.ts'

const timeout = 300_000

it('one customer can neither exceed the quota nor lock the other out', { timeout }, async () => {
  const refusals = (await fc.sample(fc.noBias(fc.nat()), { numRuns: runs(200) })).flatMap(runCustomers).join('\n')
  for (const cause of ['bytes on disk', 'dead letters', 'dedup ids', 'Redis keys', 'schedules', 'for queues'])
    expect(refusals.includes(cause), cause).toBe(true)
  for (const loss of ['slowConsumerEnded', 'deadLettersDeleted']) expect(refusals.includes(loss), loss).toBe(true)
})

it.for([
  mutate('a dead letter counts for nobody', 'beyond the quota', [
    'node/machine/routing/dead-letter-owners.ts',
    'if (isOfCustomer) return',
    'if (false) return',
  ]),
  mutate(
    "rejected notices count toward the user's quota",
    "Bob's (value|order) is refused|messages of others are kept",
    ['node/machine/routing/dead-letter-owners.ts', 'receivedBy(receiver)', 'receiver'],
  ),
  mutate('failed orders count for the creator of their queue', "Bob's notice is refused", [
    'node/machine/routing/dead-letter-owners.ts',
    '!isOfSameUser && !isOfCustomer',
    '!isOfSameUser',
  ]),
  mutate(
    "a customer's rejections count for the sender or the queue's creator",
    "Bob's \\w+ is refused|beyond the quota|are kept",
    ['node/machine/routing/dead-letter-owners.ts', '? consumer : queue.creator', '? queue.creator : queue.creator'],
  ),
  mutate('received dead letters have no limit', 'messages of others are kept', [
    'node/machine/delivery/dead-letters.ts',
    '!mayReceiveDeadLetter(state, receiver)',
    'false',
  ]),
  mutate('a stalled page keeps its session', "Bob's \\w+ is refused", [
    'node/machine/lifecycle/slow-consumers.ts',
    'if (excess <= 0 ||',
    'if (true ||',
  ]),
  mutate('a value counts only for the user', "Bob's \\w+ is refused", [
    'node/machine/delivery/streams.ts',
    'timestampMs, expiresMs, quotaOwner }',
    "timestampMs, expiresMs, quotaOwner: quotaOwner?.split(' ')[0] }",
  ]),
  mutate('each key has a turn of its own', "more than one of Ann's keys", [
    'node/machine/backlog/keyed-messages.ts',
    'Math.max(own, customer.turn)',
    'own',
  ]),
])('the runs find this planted bug: $name', { timeout }, async ({ edits, rule }) => {
  const args = [path.join(import.meta.dirname, 'planted.ts'), JSON.stringify(edits)]
  expect((await promisify(execFile)(process.execPath, args)).stdout).toMatch(new RegExp(rule))
})
