/** One replica's state machine with its journal in real files, and the entries of a client that publishes and consumes. */
import { Journal } from '../../node/journal/journal.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import { type Effect, encodeEntry, encodeNodeCommand, Machine } from '../../node/machine/index.ts'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { JournalFiles } from '../../node/storage/journal-files.ts'
import { type ControlCommand, encodeControlFrame } from '../../wire/frames/control.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { encodeSettleFrame, SettleOutcome } from '../../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import { encodeMessage, type MessageProperties } from '../../wire/message/message.ts'

const START_MS = Date.UTC(2030, 0)
/** The machine's time for each message, which keeps the rate within the budget for ids. */
const MESSAGE_MS = 0.05
const body = new Uint8Array(128)

export const correlationIdOf = (number: number): string => `0b9f6c1e-52d4-4a7b-9c3e-${100_000_000_000 + number}`

export function newMachine(): Machine {
  const machine = new Machine()
  machine.raise(MACHINE_VERSION)
  return machine
}

export function startJournal(machine: Machine, directory: string, bytesMax: number): Journal {
  const clock = { now: () => performance.now(), setTimer: () => () => {}, defer: setImmediate }
  const files = new JournalFiles(nodeFiles, directory)
  const limits = { bytesMax, keptMs: 7 * 86_400_000, spareBytes: () => undefined }
  const wallNow = () => machine.wallMs
  const journal = new Journal({ clock, wallNow, logger: silentLogger, machine, files, incarnation: 'bench', ...limits })
  journal.start()
  return journal
}

export type MessageOf = (number: number) => { properties?: MessageProperties; attributes?: MessageAttributes }

export class Writer {
  readonly machine: Machine
  readonly session: number
  published = 0
  readonly #epoch: number
  readonly #onEntry: (entry: Uint8Array) => void
  #sequence = 1
  #tag = 0

  constructor(machine: Machine, consumers: number, onEntry: (entry: Uint8Array) => void = () => {}) {
    this.machine = machine
    this.#onEntry = onEntry
    const boot = { node: 'n1', bootId: 1, nonce: 1, connection: 1, leaseMs: 86_400_000, detachGraceMs: 1_000 }
    const [opened] = this.#apply(encodeNodeCommand(0, { type: 'openSession', name: 'bench', ...boot }))
    if (opened?.type !== 'attached') throw new Error('not attached')
    this.session = opened.to.session
    this.#epoch = opened.to.epoch
    this.#control({ type: 'declareQueue', queue: 'q', durable: true, exclusive: false })
    this.#control({ type: 'bind', queue: 'q', pattern: 't' })
    for (let i = 0; i < consumers; i++)
      this.#control({ type: 'consume', queue: 'q', prefetch: 1_000, visibilityTimeoutMs: 60_000 })
  }

  /** The sequence number of the last message. */
  get lastSequence(): number {
    return this.#sequence - 1
  }

  /** Publishes one frame, and acknowledges its deliveries. */
  publish(messages: number, messageOf: MessageOf): void {
    const builder = new PublishFrameBuilder()
    for (let i = 0; i < messages; i++) {
      const { properties, attributes } = messageOf(this.published++)
      builder.add('t', encodeMessage(body, properties), attributes)
    }
    const effects = this.#apply(builder.finish(this.#stamp(messages)))
    for (const effect of effects) {
      if (effect.type !== 'deliver') continue
      const { consumer, firstDelivery, indexes } = effect
      const item = { consumer, firstDelivery, count: indexes.length, outcome: SettleOutcome.accepted, ms: 0 }
      effects.push(...this.#apply(encodeSettleFrame({ ...this.#stamp(0), tag: ++this.#tag }, [item])))
    }
  }

  #control(command: ControlCommand): void {
    this.#apply(encodeControlFrame(this.#stamp(1), command))
  }

  #stamp(sequences: number) {
    const sequence = this.#sequence
    this.#sequence += sequences
    return { group: 0, session: this.session, epoch: this.#epoch, sequence, seen: sequence - 1 }
  }

  #apply(frame: Uint8Array): Effect[] {
    const timeMs = 1 + Math.ceil(this.published * MESSAGE_MS)
    const entry = encodeEntry({ timeMs, wallMs: START_MS + timeMs }, [frame])
    this.#onEntry(entry)
    return this.machine.apply(this.machine.appliedIndex + 1, 1, entry)
  }
}
