// @needs nothing
/** The conversion of AMQP queue arguments to the cluster's settings. */

import { describe, expect, it } from 'vitest'
import type { Table } from '../../../node/adapters/amqp/codec/types.ts'
import { readDeclaration } from '../../../node/adapters/amqp/mapping/queue-arguments.ts'
import type { QueueSettings } from '../../../wire/model/queue-settings.ts'
import { root } from './root-host.ts'

function settingsOf(table: Table, flags: object = {}): QueueSettings {
  return readDeclaration(root, 'jobs', {
    ...{ queue: 'jobs', passive: false, durable: true, exclusive: false, autoDelete: false, noWait: false },
    ...flags,
    arguments: table,
  })
}

const quorum = { 'x-queue-type': 'quorum' }

describe('An argument', () => {
  it.each<[Table, QueueSettings]>([
    [{}, { durable: true, exclusive: false, maxPriority: 0, deadLetter: { drop: true } }],
    [{ 'x-expires': 1_000 }, { expiresMs: 1_000 }],
    [{ 'x-message-ttl': 5_000_000_000 }, { ttlMs: 5_000_000_000 }],
    [{ 'x-max-length': 5 }, { maxLength: 5, overflow: 'drop-oldest' }],
    [
      { 'x-max-length-bytes': 5, 'x-overflow': 'reject-publish' },
      { maxBytes: 5, overflow: 'reject' },
    ],
    [
      { 'x-max-length': 5, 'x-overflow': 'reject-publish-dlx' },
      { maxLength: 5, overflow: 'reject-dead-letter' },
    ],
    [{ 'x-max-priority': 10 }, { maxPriority: 10 }],
    [{ 'x-delivery-limit': 3 }, { maxAttempts: 4 }],
    [{ 'x-single-active-consumer': true }, { singleActive: true }],
    [{ 'x-dead-letter-exchange': 'my dead' }, { deadLetter: { exchange: 'my%20dead' } }],
    [
      { 'x-dead-letter-exchange': 'dead', 'x-dead-letter-routing-key': 'a key' },
      { deadLetter: { exchange: 'dead', key: 'a key' } },
    ],
    [
      { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'a queue' },
      { deadLetter: { exchange: '', key: 'a%20queue' } },
    ],
  ])('becomes a setting: %j', (table, settings) => {
    expect(settingsOf(table)).toMatchObject(settings)
  })

  it('may be a number of 64 bits', () => {
    expect(settingsOf({ 'x-message-ttl': 5_000n })).toEqual(settingsOf({ 'x-message-ttl': 5_000 }))
  })

  it('without an effect sets nothing', () => {
    const names = Object.keys(settingsOf({ 'x-overflow': 'reject-publish', 'x-single-active-consumer': false }))
    expect(names.sort()).toEqual(['amqp', 'deadLetter', 'durable', 'exclusive', 'maxPriority'])
  })

  it.each<[string, Table]>([
    ["'x-expires' for queue 'jobs' in vhost '/': {value_zero,0}", { 'x-expires': 0 }],
    ["'x-message-ttl' for queue 'jobs' in vhost '/': {value_negative,-1}", { 'x-message-ttl': -1 }],
    ['expected integer, got longstr', { 'x-message-ttl': '60000' }],
    ['expected integer, got longstr', { ...quorum, 'x-delivery-limit': '3' }],
    ['{value_too_large,', { 'x-expires': 3654 * 24 * 60 * 60 * 1000 }],
    ['{max_value_exceeded,256}', { 'x-max-priority': 256 }],
    ['{unacceptable_type,signedint}', { 'x-single-active-consumer': 1 }],
    ['{unacceptable_type,signedint}', { 'x-dead-letter-exchange': 1 }],
    ['routing_key_but_no_dlx_defined', { 'x-dead-letter-routing-key': 'x' }],
    ['invalid_overflow', { 'x-overflow': 'drop-tail' }],
    ['invalid_queue_locator_arg', { 'x-queue-leader-locator': 'here' }],
    ["unsupported queue type 'fast'", { 'x-queue-type': 'fast' }],
    ['of queue type classic', { 'x-queue-type': 'classic', 'x-delivery-limit': 3 }],
    ['of queue type quorum', { ...quorum, 'x-queue-mode': 'lazy' }],
    ['of queue type classic', { 'x-max-age': '7D' }],
    ['invalid_max_age', { 'x-queue-type': 'stream', 'x-max-age': '7d' }],
  ])('is rejected: %s', (text, table) => {
    expect(() => settingsOf(table)).toThrow(
      expect.objectContaining({ code: 406, replyText: expect.stringContaining(text) }),
    )
  })
})

describe('A quorum queue', () => {
  it.each([
    ['non-durable', { durable: false }],
    ['exclusive-owner', { exclusive: true }],
    ['auto-delete', { autoDelete: true }],
  ])('cannot be %s', (property, flags) => {
    expect(() => settingsOf(quorum, flags)).toThrow(`invalid property '${property}' for queue 'jobs'`)
    expect(() => settingsOf({}, flags)).not.toThrow()
  })

  it.each<[string, Table, number | undefined]>([
    ['21 with a dead-letter exchange', { 'x-dead-letter-exchange': '' }, 21],
    ['without end if the client says so', { 'x-dead-letter-exchange': '', 'x-delivery-limit': -1 }, undefined],
    ['without end if its dead letters would be lost', {}, undefined],
  ])('limits attempts: %s', (_, table, maxAttempts) => {
    expect(settingsOf({ ...quorum, ...table }).maxAttempts).toBe(maxAttempts)
  })
})
