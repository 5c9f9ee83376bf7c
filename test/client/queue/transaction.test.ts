import { describe, expect, it } from 'vitest'
import type { Transaction } from '../../../client/index.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { consuming, settlesOf } from '../support/consuming.ts'
import { connected, lose, reopen, watched } from '../support/scene.ts'

const { accepted, postponed, failed } = SettleOutcome

/** A handler has one message, `a`. The outcomes of publishes come from the test. */
async function scene() {
  const all = await consuming({ concurrency: 2 })
  const { node, clock, held, consumer, client } = all
  node.socket.deliver(consumer, 1, ['a'])
  await clock.settle()
  const [message] = held.messages
  const pay = () =>
    watched(
      client.transaction((tx) => {
        tx.ack(message!)
        tx.publish('orders.paid', 1)
        tx.send('mails', 2, { priority: 5 })
      }),
    )
  return { ...all, message: message!, pay }
}

describe('a transaction', () => {
  it('is one frame, apart from what is published before and after', async () => {
    const { node, clock, client, consumer, pay } = await scene()
    void client.publish('x', 0)
    const paid = pay()
    void client.publish('x', 3)
    await clock.settle()
    expect(node.publishes.map(({ acks, topics }) => [acks, topics])).toEqual([
      [undefined, ['x']],
      [[{ consumer, delivery: 1 }], ['orders.paid', '#mails']],
      [undefined, ['x']],
    ])
    expect(node.publishes[1]!.attributes).toEqual([{}, { priority: 5 }])
    expect(paid.isSettled).toBe(false)
    node.socket.confirm(node.publishes[1]!.sequence + 1)
    await clock.settle()
    const { sequence } = node.publishes[1]!
    expect(paid.value).toEqual({ ids: [`0-4096-${sequence}`, `0-4096-${sequence + 1}`] })
  })

  it('settles its message, so that nothing more is settled when the handler returns', async () => {
    const { node, clock, held, message, pay } = await scene()
    const paid = pay()
    await clock.settle()
    await expect(message.ack()).rejects.toThrow('is part of a transaction')
    node.socket.confirm(node.publishes[0]!.sequence + 1)
    await clock.settle()
    expect(paid.value).toBeDefined()
    held.finish(0)
    await clock.settle()
    expect(settlesOf(node)).toEqual([])
  })

  it('is waited for when the handler does not await it', async () => {
    const { node, clock, held, pay } = await scene()
    const paid = pay()
    held.finish(0)
    await clock.settle()
    expect(settlesOf(node)).toEqual([])
    node.socket.outcome({ sequence: node.publishes[0]!.sequence, code: 'NotFound', message: 'no' })
    node.socket.confirm(node.publishes[0]!.sequence + 1)
    await clock.settle()
    expect(paid.error).toMatchObject({ code: 'NotFound', outcome: 'not-applied' })
    expect(settlesOf(node)).toEqual([[failed, 1, 1]])
  })

  it('that is rejected leaves its message open, and a full disk or queue is no failure of the handler', async () => {
    for (const [code, outcome] of [
      ['DiskFull', postponed],
      ['QueueFull', postponed],
      ['Unroutable', failed],
    ] as const) {
      const { node, clock, held, pay } = await scene()
      const paid = pay()
      await clock.settle()
      node.socket.outcome({ sequence: node.publishes[0]!.sequence, code, message: 'no' })
      node.socket.confirm(node.publishes[0]!.sequence + 1)
      await clock.settle()
      held.finish(0, paid.error)
      await clock.settle()
      expect(settlesOf(node)).toEqual([[outcome, 1, 1]])
    }
  })

  it('holds its message over a lost connection, and is sent again', async () => {
    const all = await scene()
    const { node, clock, consumer, held, pay } = all
    const paid = pay()
    await clock.settle()
    const { sequence } = node.publishes[0]!
    await lose(all)
    await reopen(all)
    expect(node.hellos.at(-1)!.held).toEqual([{ consumer, runs: [[1, 1]] }])
    node.socket.welcome({ consumers: [consumer], lastSequence: sequence - 1 })
    await clock.settle()
    expect(node.publishes[1]).toMatchObject({ sequence, acks: [{ consumer, delivery: 1 }] })
    await lose(all)
    await reopen(all)
    // The cluster had applied it before the connection was lost.
    node.socket.welcome({ consumers: [consumer], lastSequence: sequence + 1 })
    await clock.settle()
    expect(paid.value?.ids).toHaveLength(2)
    held.finish(0)
    await clock.settle()
    expect(settlesOf(node).filter(([outcome]) => outcome === accepted)).toEqual([])
  })

  it('keeps its message until its outcome is known, also if its caller has given up', async () => {
    const { node, clock, held, client, message } = await scene()
    const late = watched(client.transaction((tx) => tx.ack(message), { timeoutMs: 50 }))
    await clock.settle()
    await clock.advance(50)
    expect(late.error).toMatchObject({ outcome: 'unknown' })
    held.finish(0, late.error)
    await clock.settle()
    expect(settlesOf(node)).toEqual([])
    node.socket.confirm(node.publishes[0]!.sequence)
    await clock.settle()
    expect(settlesOf(node)).toEqual([])
  })
})

describe('the function of a transaction', () => {
  it('sends nothing if it throws or is async, and its messages can be settled', async () => {
    const { node, clock, client, message } = await scene()
    const thrown = client.transaction((tx) => {
      tx.ack(message)
      throw new Error('no')
    })
    await expect(thrown).rejects.toThrow('no')
    await expect(client.transaction(async (tx) => tx.ack(message))).rejects.toThrow('must not be async')
    let late: Transaction | undefined
    await expect(
      client.transaction(async (tx) => {
        late = tx
      }),
    ).rejects.toThrow('must not be async')
    expect(() => late!.ack(message)).toThrow('its function has returned')
    const twice = client.transaction((tx) => {
      tx.ack(message)
      tx.ack(message)
    })
    await expect(twice).rejects.toThrow('is part of a transaction')
    const acked = watched(message.ack())
    await clock.settle()
    expect(acked.isSettled).toBe(true)
    expect(node.publishes).toEqual([])
  })

  it('cannot add anything later, and takes no options that belong to a call', async () => {
    const { client } = await scene()
    let kept!: { publish(topic: string, body: unknown): void }
    expect(
      await client.transaction((tx) => {
        kept = tx
      }),
    ).toEqual({ ids: [] })
    expect(() => kept.publish('a', 1)).toThrow('its function has returned')
    const wrong = client.transaction((tx) => tx.publish('a', 1, { timeoutMs: 5 } as object))
    await expect(wrong).rejects.toThrow("no option 'timeoutMs'")
  })

  it('is rejected if it collects more than one frame holds', async () => {
    const { client, node } = await scene()
    const large = client.transaction((tx) => {
      for (let i = 0; i < 2; i++) tx.publish('a', new Uint8Array(9_000_000))
    })
    await expect(large).rejects.toMatchObject({ code: 'PayloadTooLarge', outcome: 'not-applied' })
    expect(node.publishes).toEqual([])
  })

  it('acknowledges only messages of queues of this client', async () => {
    const { message } = await scene()
    const { client } = await connected()
    await expect(client.transaction((tx) => tx.ack(message))).rejects.toMatchObject({ code: 'Validation' })
  })
})
