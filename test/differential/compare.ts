/** Runs a scenario on both brokers, and compares the results. */
import type { Answers } from './channel.ts'
import { type Broker, Connection } from './connection.ts'
import { type ChannelOutcome, end, runPipelined } from './pipelined.ts'
import { type Ending, isOrderly, type Scenario, type Script } from './scenario.ts'
import { type Reference, runStepwise } from './stepwise.ts'

export interface Brokers {
  readonly rabbitmqPort: number
  readonly meshmqPort: number
  /** `Broker.hangMs` for meshmq. */
  readonly hangMs: number
}

export interface Comparison {
  readonly references: readonly Reference[]
  /** Undefined if the brokers agree. */
  readonly mismatch: string | undefined
  /** Whether a channel has waited for meshmq in vain. */
  readonly hasHung: boolean
}

const RABBITMQ_HANG_MS = 60_000

export async function compare(scenario: Scenario, brokers: Brokers): Promise<Comparison> {
  const { virtualHost, scripts, ending } = scenario
  const rabbitmq = { port: brokers.rabbitmqPort, virtualHost, hangMs: RABBITMQ_HANG_MS }
  const meshmq = { port: brokers.meshmqPort, virtualHost, hangMs: brokers.hangMs }
  const references = await Promise.all(scripts.map((script) => runStepwise(rabbitmq, script)))
  const { result, channels } = await runPipelined(meshmq, scenario, references)
  const hasHung = channels.some(({ hang }) => hang !== undefined)
  for (const [i, outcome] of channels.entries()) {
    const mismatch = await compareChannel(rabbitmq, scripts[i]!, ending, references[i]!, outcome)
    if (mismatch !== undefined) return { references, hasHung, mismatch: `channel ${i + 1}, ${mismatch}` }
  }
  const expected = await resultOf(rabbitmq, ending)
  return {
    references,
    hasHung,
    mismatch: firstMismatch({ connection: [`${expected}`] }, { connection: [`${result}`] }),
  }
}

async function resultOf(rabbitmq: Broker, ending: Ending): Promise<string | undefined> {
  const connection = await Connection.open(rabbitmq)
  await end(connection, ending)
  return connection.result
}

async function compareChannel(
  rabbitmq: Broker,
  script: Script,
  ending: Ending,
  reference: Reference,
  { answers, contents, hang }: ChannelOutcome,
): Promise<string | undefined> {
  const mayBeCut = (list: string) =>
    !isOrderly(ending) || hang !== undefined || (script.endsEarly && list.startsWith('consumer'))
  const wrongAnswer = firstMismatch(reference.answers, answers, mayBeCut) ?? hang
  if (wrongAnswer !== undefined) return wrongAnswer
  const compareContents = (expected: Answers) =>
    script.endsEarly ? firstMismatch(withoutFlags(expected), withoutFlags(contents)) : firstMismatch(expected, contents)
  const wrongContents = compareContents(reference.contents)
  // After a half-close, the broker can read everything, and meshmq promises that it takes effect.
  if (wrongContents === undefined || isOrderly(ending) || ending.kind === 'half-close') return wrongContents
  const isAnswered = (upTo: Answers) =>
    Object.entries(answers).every(([list, { length }]) => length <= (upTo[list]?.length ?? 0))
  const prefixes = [{ steps: 0, answers: {} }, ...reference.plan].filter((each) => isAnswered(each.answers))
  for (const { steps } of prefixes.reverse().slice(1)) {
    const prefix = await runStepwise(rabbitmq, { ...script, steps: script.steps.slice(0, steps) })
    if (compareContents(prefix.contents) === undefined) return undefined
  }
  return `no prefix with all answered methods gives these contents. After all methods, ${wrongContents}`
}

function withoutFlags(contents: Answers): Answers {
  const strip = (message: string) => message.replace(/redelivered: \w+/, 'redelivered')
  return Object.fromEntries(Object.entries(contents).map(([list, messages]) => [list, messages.map(strip)]))
}

function firstMismatch(expected: Answers, actual: Answers, mayBeCut = (_list: string) => false): string | undefined {
  for (const list of new Set(['replies', ...Object.keys(expected), ...Object.keys(actual)])) {
    const [theirs, ours] = [expected[list] ?? [], actual[list] ?? []]
    const length = mayBeCut(list) ? ours.length : Math.max(theirs.length, ours.length)
    for (let i = 0; i < length; i++) {
      if (theirs[i] === ours[i]) continue
      return `${list}, item ${i + 1}:\n  RabbitMQ: ${theirs[i] ?? 'nothing'}\n  meshmq:   ${ours[i] ?? 'nothing'}`
    }
  }
  return undefined
}
