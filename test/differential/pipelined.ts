/**
 * Runs the plans of a scenario on one connection. A channel waits only at the barriers of its plan, for a delivery that
 * it is to settle, and for `channel.close-ok`. The last methods of all channels leave in one write with the ending.
 */
import { noProperties } from '../../node/adapters/amqp/codec/properties.ts'
import { eventually } from '../support/eventually.ts'
import { type Answers, Channel } from './channel.ts'
import { type Broker, Connection, Hang } from './connection.ts'
import { needsClient } from './differences.ts'
import { declareQueue } from './draw.ts'
import { Inspector, takeContents } from './inspector.ts'
import { Names } from './names.ts'
import { type Ending, isOrderly, type Scenario } from './scenario.ts'
import type { Barrier, Planned, Reference } from './stepwise.ts'

export interface Outcome {
  /** `Connection.result`. */
  readonly result: string | undefined
  readonly channels: readonly ChannelOutcome[]
}

export interface ChannelOutcome {
  readonly answers: Answers
  readonly contents: Answers
  /** What the channel has waited for in vain. */
  readonly hang: string | undefined
}

export async function runPipelined(
  broker: Broker,
  scenario: Scenario,
  references: readonly Reference[],
): Promise<Outcome> {
  const connection = await Connection.open(broker)
  // The broker deletes this queue when it has finished with the connection.
  const marker = new Names().apply('~marker')
  await new Inspector(connection).call(declareQueue(marker, { exclusive: true }))
  const runs = references.map((reference) => new PipelinedRun(connection, reference))
  const rests = await Promise.all(runs.map((run) => run.upToLastWait(scenario.ending)))
  for (let i = 0; rests.some((rest) => i < rest.length); i++) {
    for (const [k, rest] of rests.entries()) if (i < rest.length) void runs[k]!.channel.perform(rest[i]!.action)
  }
  if (scenario.ending.kind === 'close-channels') for (const { channel } of runs) channel.close()
  await end(connection, scenario.ending)
  const observer = await Connection.open(broker)
  const inspector = new Inspector(observer)
  await eventually(async () => (await inspector.count(marker)) === '404', { what: 'the connection is released' })
  await observer.close()
  const channels = runs.map(async ({ channel: { answers, names }, hang }, i) => {
    return { answers, hang, contents: await takeContents(broker, names, scenario.scripts[i]!.steps) }
  })
  return { result: connection.result, channels: await Promise.all(channels) }
}

export async function end(connection: Connection, ending: Ending): Promise<void> {
  const { socket } = connection
  if (isOrderly(ending)) return await connection.close()
  const number = connection.addChannel(() => {})
  const content = { properties: noProperties, body: Buffer.from('last') }
  connection.send(number, { name: 'channel.open' })
  if (ending.kind === 'error') {
    for (const method of new Names().apply(ending.methods)) {
      connection.send(number, method, method.name === 'basic.publish' ? content : undefined)
    }
    return await connection.closed()
  }
  const publish = { name: 'basic.publish', exchange: '', routingKey: '', mandatory: false, immediate: false } as const
  connection.send(number, publish, content)
  connection.finish(3)
  if (ending.kind === 'half-close') socket.end()
  else if (ending.kind === 'drop') socket.destroy()
  else socket.resetAndDestroy()
  await connection.closed()
}

class PipelinedRun {
  readonly channel: Channel
  hang: string | undefined
  readonly #inspector: Inspector
  readonly #reference: Reference
  readonly #hangMs: number

  constructor(connection: Connection, reference: Reference) {
    this.channel = new Channel(connection)
    this.#inspector = new Inspector(connection)
    this.#reference = reference
    this.#hangMs = connection.broker.hangMs
  }

  /** Returns the actions that remain. */
  async upToLastWait(ending: Ending): Promise<readonly Planned[]> {
    const { channel } = this
    const { plan, barrier: lastBarrier } = this.#reference
    const waits = ({ barrier, action }: Planned) => barrier !== undefined || action.kind !== 'send'
    const lastAwaited = isOrderly(ending) ? -1 : plan.findLastIndex(({ action }) => needsClient(action))
    const last = lastBarrier === undefined ? Math.max(lastAwaited, plan.findLastIndex(waits)) : plan.length
    try {
      for (const [i, { barrier, action }] of plan.slice(0, last + 1).entries()) {
        if (barrier !== undefined) await this.#await(barrier)
        const missing =
          action.kind === 'settle' ? [...action.keys, ...action.others].filter((key) => !channel.tags.has(key)) : []
        if (missing.length > 0) await channel.until(`${missing}`, () => missing.every((key) => channel.tags.has(key)))
        if (action.kind === 'reopen') await channel.perform(action)
        else if (i === lastAwaited) await Promise.all([channel.perform(action), channel.roundTrip()])
        else if (i === last) return plan.slice(last)
        else void channel.perform(action)
      }
      if (lastBarrier !== undefined) await this.#await(lastBarrier)
      return plan.slice(last + 1)
    } catch (error) {
      if (!(error instanceof Hang)) throw error
      this.hang = error.message
      return []
    }
  }

  async #await({ pushed, counts }: Barrier): Promise<void> {
    const { channel } = this
    await channel.roundTrip()
    await channel.until(`delivery ${pushed}`, () => channel.pushed >= pushed)
    for (const [name, count] of Object.entries(counts)) {
      const isReached = async () => (await this.#inspector.count(channel.names.apply(name))) === count
      await eventually(isReached, { withinMs: this.#hangMs }).catch(() => {
        throw new Hang(`the client waits in vain until ${name} has ${count}`)
      })
    }
  }
}
