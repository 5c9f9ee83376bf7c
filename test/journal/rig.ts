/** A state machine with its journal on a simulated disk, and clients that publish with ids. */
import type { Findings, Sought, Viewer } from '../../node/journal/findings.ts'
import { Journal, type JournalOptions } from '../../node/journal/journal.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import { Machine } from '../../node/machine/index.ts'
import { JournalFiles } from '../../node/storage/journal-files.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import { encodeMessage, type MessageProperties } from '../../wire/message/message.ts'
import { entryOf } from '../machine/support/frames.ts'
import { Client, World } from '../machine/support/world.ts'
import { SimulatedFiles } from '../simulation/simulated-files.ts'
import { Random } from '../support/random.ts'

export const DIRECTORY = '/journal'
export const everything: Viewer = { seesCopy: () => true, seesStream: () => true, seesUnrouted: true }

export type Published = MessageAttributes & { readonly properties?: MessageProperties }
export const withId = (correlationId: string): Published => ({ properties: { correlationId } })

export class Disk {
  readonly files = new SimulatedFiles({ random: new Random(1), schedule: (_, done) => this.#schedule(done) })
  #stalled: (() => void)[] | undefined

  #schedule(done: () => void) {
    if (this.#stalled === undefined) setImmediate(done)
    else this.#stalled.push(done)
  }

  /** No operation completes until the returned function is called. */
  stall() {
    const stalled: (() => void)[] = []
    this.#stalled = stalled
    return () => {
      this.#stalled = undefined
      for (const done of stalled) setImmediate(done)
    }
  }

  /** In the order of the log. */
  get paths() {
    const afterOf = (path: string) => Number.parseInt(path.split('_')[2]!, 36)
    return this.files.paths(DIRECTORY).sort((a, b) => afterOf(a) - afterOf(b))
  }

  get bytes() {
    return this.paths.reduce((sum, path) => sum + this.files.contents(path).length, 0)
  }

  holds(text: string) {
    return this.paths.some((path) => Buffer.from(this.files.contents(path)).includes(text))
  }
}

export function newMachine() {
  const machine = new Machine()
  machine.raise(MACHINE_VERSION)
  return machine
}

/** Its timers never fire, and its look-ups never have to pause. */
const stillClock = { now: () => 0, setTimer: () => () => {}, defer: setImmediate }

export function journalOf(machine: Machine, disk: Disk, options: Partial<JournalOptions> = {}) {
  const journal = new Journal({
    clock: stillClock,
    wallNow: () => machine.wallMs,
    logger: silentLogger,
    machine,
    files: new JournalFiles(disk.files, DIRECTORY),
    incarnation: 'first',
    bytesMax: 2 ** 29,
    keptMs: 7 * 86_400_000,
    spareBytes: () => undefined,
    ...options,
  })
  journal.start()
  return journal
}

export class Rig {
  readonly world = new World(newMachine())
  readonly disk = new Disk()
  readonly warnings: string[] = []
  readonly journal: Journal
  /** It has declared the queue `q`, which is bound to the topic `t`. */
  readonly app: Client
  #nonce = 1_000

  constructor(options: Partial<JournalOptions> = {}) {
    const logger = { ...silentLogger, warn: (message: string) => void this.warnings.push(message) }
    this.journal = journalOf(this.world.machine, this.disk, { logger, ...options })
    this.app = this.client('app')
    this.app.queue('q', 't', { durable: true })
  }

  get wallMs() {
    return this.world.machine.wallMs
  }

  client(name: string) {
    const boot = { node: 'n1', bootId: 1, connection: 1, nonce: this.#nonce++ }
    const effects = this.world.node({ type: 'openSession', name, leaseMs: 86_400_000, detachGraceMs: 1_000, ...boot })
    return new Client(this.world, effects.find((effect) => effect.type === 'attached')!)
  }

  /** Publishes one frame, a millisecond after the last, and returns the id of its first message. */
  publish(messages: Published | readonly Published[], topic = 't', client = this.app) {
    const all = [messages].flat()
    const builder = new PublishFrameBuilder()
    for (const { properties, ...attributes } of all)
      builder.add(topic, encodeMessage('the body', properties), attributes)
    const { session, epoch, sequence } = client
    client.sequence += all.length
    const frame = builder.finish({ group: 0, session, epoch, sequence, seen: sequence - 1 })
    this.world.applyBytes(entryOf(++this.world.timeMs, [frame]))
    return { session, sequence }
  }

  /** Ends the block, as a checkpoint does, and waits for its file. */
  async write() {
    this.journal.endBlock()
    await this.journal.flushed()
  }

  ask(sought: string | Sought, viewer: Partial<Viewer> = {}) {
    return this.journal.lookUp(typeof sought === 'string' ? { text: sought } : sought, { ...everything, ...viewer })
  }

  async tell(sought: string | Sought, viewer: Partial<Viewer> = {}) {
    return textsOf(await this.ask(sought, viewer))
  }
}

/** One text for each message, such as `q [failed,acknowledged] acknowledged by app`. */
export function textsOf({ messages }: Findings) {
  return messages.map(({ copies }) =>
    copies
      .map(({ queue, attempts, end, by }) => {
        const tried = attempts.length === 0 ? '' : ` [${attempts.map(({ outcome }) => outcome)}]`
        return `${queue}${tried} ${end}${by ? ` by ${by.name}` : ''}`
      })
      .join('; '),
  )
}
