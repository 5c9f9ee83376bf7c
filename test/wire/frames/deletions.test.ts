/** Which commands carry their caller's deadline. */
import { expect, it } from 'vitest'
import { needsDeadline } from '../../../wire/frames/deletions.ts'

it.each([
  [true, { type: 'overrideSettings', queues: 'q', settings: { ttlMs: 1 } }],
  // Without the override, the queue's own limits apply again.
  [true, { type: 'overrideSettings', queues: 'q', settings: null }],
  [true, { type: 'configureQueue', queue: 'q', settings: { ttlMs: 1 } }],
  [true, { type: 'configureQueue', queue: 'q', settings: { overflow: 'drop-oldest' } }],
  [true, { type: 'declareGroup', queue: 's.g', stream: 's', settings: { ttlMs: 1 } }],
  [true, { type: 'setPolicy', policy: 'p', pattern: '.*', definition: { 'max-length': 1 } }],
  [true, { type: 'configureStream', stream: 's', retention: { count: 1 } }],
  [false, { type: 'configureQueue', queue: 'q', settings: { durable: true } }],
  [false, { type: 'declareGroup', queue: 's.g', stream: 's' }],
])('needsDeadline is %s for %j', (expected, command) => {
  expect(needsDeadline(command as Parameters<typeof needsDeadline>[0])).toBe(expected)
})
