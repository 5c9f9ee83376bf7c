// @needs nothing
/** Unsupported queue arguments: clients send many, so each is logged once. */
import { expect, it } from 'vitest'
import { UnknownArguments } from '../../../node/adapters/amqp/mapping/unknown-arguments.ts'
import { silentLogger } from '../../../node/logging/logger.ts'

it('names each argument that has no effect once, and no other', () => {
  const lines: unknown[] = []
  const warn = (_: string, fields?: object) => void lines.push(fields)
  const unknown = new UnknownArguments({ ...silentLogger, warn })
  for (const queue of ['a', 'b']) unknown.log(queue, { 'x-fancy': 1, 'x-max-length': 5, 'x-queue-version': 2 })
  unknown.log('c', { 'x-new': true })
  expect(lines).toEqual([
    { argument: 'x-fancy', queue: 'a' },
    { argument: 'x-new', queue: 'c' },
  ])
})

it('stops logging at its limit of names', () => {
  let lines = 0
  const unknown = new UnknownArguments({ ...silentLogger, warn: () => void lines++ })
  for (let i = 0; i < 1_000; i++) unknown.log('q', { [`x-${i}`]: 1 })
  expect(lines).toBe(100)
})
