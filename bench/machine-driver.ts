/** Drives the queue machine alone, without nodes: one session that publishes, consumes and settles. */
import { type Effect, encodeEntry, encodeNodeCommand, Machine } from '../node/machine/index.ts'
import { type ControlCommand, encodeControlFrame } from '../wire/frames/control.ts'
import { PublishFrameBuilder } from '../wire/frames/publish.ts'
import { encodeSettleFrame, type SettleItem, SettleOutcome } from '../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../wire/machine-version.ts'
import type { MessageAttributes } from '../wire/message/attributes.ts'

export const FRAME_MESSAGES = 100
const message = new Uint8Array(128)

export class MachineDriver {
  readonly machine = new Machine()
  #index = 0
  #timeMs = 0
  #sequence = 1
  #published = 0
  #tag = 0
  #session = 0
  #epoch = 0

  constructor() {
    this.machine.raise(MACHINE_VERSION)
    const boot = { node: 'n1', bootId: 1, nonce: 1, connection: 1 }
    const options = { leaseMs: 60_000, detachGraceMs: 1000, name: 'bench' }
    const [opened] = this.apply(encodeNodeCommand(0, { type: 'openSession', ...boot, ...options }))
    if (opened?.type !== 'attached') throw new Error('not attached')
    this.#session = opened.to.session
    this.#epoch = opened.to.epoch
  }

  apply(...frames: Uint8Array[]): Effect[] {
    return this.applyBytes(this.#entryOf(frames))
  }

  control(command: ControlCommand): Effect[] {
    const stamp = { group: 0, session: this.#session, epoch: this.#epoch, seen: this.#sequence - 1 }
    return this.apply(encodeControlFrame({ ...stamp, sequence: this.#sequence++ }, command))
  }

  /** An entry with one frame of messages. `attributesOf` gets the number of each message since the first one. */
  publishEntry(
    topic: string,
    attributesOf: (message: number) => MessageAttributes | undefined = () => undefined,
    messages = FRAME_MESSAGES,
  ) {
    const builder = new PublishFrameBuilder()
    for (let i = 0; i < messages; i++) builder.add(topic, message, attributesOf(this.#published++))
    const stamp = { group: 0, session: this.#session, epoch: this.#epoch, sequence: this.#sequence, seen: 0 }
    this.#sequence += messages
    return this.#entryOf([builder.finish(stamp)])
  }

  applyBytes(entry: Uint8Array): Effect[] {
    return this.machine.apply(++this.#index, 1, entry)
  }

  /** Applies an entry, and acknowledges the resulting deliveries. Returns their number. */
  applyAndSettle(entry: Uint8Array): number {
    let settled = 0
    for (const effect of this.applyBytes(entry)) {
      if (effect.type !== 'deliver') continue
      const { consumer, firstDelivery, indexes } = effect
      this.applyBytes(this.settleEntry(consumer, firstDelivery, indexes.length))
      settled += indexes.length
    }
    return settled
  }

  settleEntry(consumer: number, firstDelivery: number, count: number): Uint8Array {
    return this.settleItemsEntry([{ consumer, firstDelivery, count, outcome: SettleOutcome.accepted, ms: 0 }])
  }

  settleItemsEntry(items: readonly SettleItem[]): Uint8Array {
    const stamp = { group: 0, session: this.#session, epoch: this.#epoch, tag: ++this.#tag, seen: 0 }
    return this.#entryOf([encodeSettleFrame(stamp, items)])
  }

  /** An entry that only advances the machine's time. */
  advanceEntry(ms: number): Uint8Array {
    this.#timeMs += ms
    return this.#entryOf([encodeNodeCommand(0, { type: 'advance' })])
  }

  #entryOf(frames: readonly Uint8Array[]): Uint8Array {
    this.#timeMs += 0.5
    return encodeEntry({ timeMs: this.#timeMs, wallMs: this.#timeMs }, frames)
  }
}

/** The CPU time of this process so far, in milliseconds. Other processes on the machine do not count. */
export function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}
