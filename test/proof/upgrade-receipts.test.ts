/** An SQS client may use a receipt handle at any node, also while the nodes are of different releases. */
import type { Message } from '@aws-sdk/client-sqs'
import { beforeAll, expect, it } from 'vitest'
import { errorOf, newQueue, queueAt, sqsAt } from '../adapters/sqs/cluster.ts'
import { releasedBin } from '../releases/released.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/place.ts'
import { HANG_MS, startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'

beforeAll(packMeshmq, 200_000)

it(
  'a receipt handle works at every node, during and after an upgrade from the previous release',
  async () => {
    const addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const options = addresses.map((listen) => ({ sqs: { listen } }))
    const cluster = await startCluster(options, 2, releasedBin())
    await cluster.restart(cluster.node('n1'))
    const [sqs1, sqs2] = addresses.map((address) => sqsAt(`http://${address}`))
    const first = await newQueue(sqs1!, { VisibilityTimeout: '3600' })
    const second = queueAt(sqs2!, first.name)
    const receiveAt = async (queue: typeof first) => {
      await queue.send('job')
      return (await queue.receive({ WaitTimeSeconds: 20 }))[0]!
    }
    const expectDeleted = async (queue: typeof first, message: Message) => {
      await queue.hide(message, 3600)
      await queue.delete(message)
      expect(await errorOf(queue.hide(message, 3600))).toBe('InvalidParameterValue')
    }

    for (const issuer of [first, second]) {
      for (const user of [first, second]) await expectDeleted(user, await receiveAt(issuer))
    }

    const fromNew = await receiveAt(first)
    await first.hide(fromNew, 0)
    const fromOld = (await second.receive({ WaitTimeSeconds: 20 }))[0]!
    expect(fromOld.MessageId).toBe(fromNew.MessageId)
    const kept = await receiveAt(first)

    await cluster.restart(cluster.node('n2'))
    await cluster.upgrade()
    await eventually(async () => (await errorOf(second.counts())) === 'no error')
    const later = await receiveAt(first)
    for (const message of [fromOld, kept, later]) await expectDeleted(second, message)
    expect(await second.counts()).toEqual([0, 0, 0])
  },
  HANG_MS,
)
