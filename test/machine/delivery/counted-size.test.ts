/** Which bytes of a message count toward `maxBytes`. */
import { describe, expect, it } from 'vitest'
import { countedSizeOf } from '../../../wire/message/raw-message.ts'
import { scene } from '../support/scene.ts'

describe('The counted size of a message from an adapter', () => {
  it.each([
    { version: 5, protocol: 'amqp', ready: 2 },
    { version: 5, protocol: 'sqs', ready: 2 },
    { version: 4, protocol: 'amqp', ready: 2 },
    { version: 4, protocol: 'sqs', ready: 1 },
  ])('lets $ready of $protocol into a queue of 80 bytes in version $version', ({ version, protocol, ready }) => {
    const story = scene(undefined, version)
    story.configure('q', { maxBytes: 80, overflow: 'reject' })
    story.world.apply({ ...story.client.publishFrame('#q', '#q', '#q'), sizes: [10, 70, 10], protocol })
    expect(story.ready('q')).toEqual([ready])
  })

  it.each([[[3]], [[3, 0, 0]], [[3, 255, 255, 255, 255]], [[3, 0, 0, 0, 0, 0xc4, 9, 1]], [[3, 0, 0, 0, 0, 0xa1, 65]]])(
    'is the whole length if the flag is set but the body is not bytes: %j',
    (bytes) => {
      expect(countedSizeOf(Uint8Array.from(bytes))).toBe(bytes.length)
    },
  )
})
