/** Draws the commands of the keyspace and scripts, on keys that begin as queues, streams and logged values. */
import { drawCommand, drawnNames, HYPERLOGLOG_SUFFIX } from '../../redis-keyspace/draw.ts'
import { drawScript } from '../../redis-keyspace/lua/draw.ts'
import type { Random } from '../../support/random.ts'
import type { Command } from './resp.ts'
import { TTL_COMMANDS, TTL_STEP_SECONDS, UNORDERED_COMMANDS } from './side.ts'

/** Random replies, estimates, and replies about the whole server. */
const LEFT_OUT = /RAND|^(SPOP|MEMORY|TIME|DBSIZE|KEYS|SCAN)$/
const LIST_COMMANDS = drawnNames.filter((name) => /^B?(L|RP)/.test(name))
const TYPES = ['string', 'hash', 'set', 'zset', 'list', 'stream']

/** Commands that a server refuses when they are queued, or that a transaction cannot have. */
const FAILING: readonly Command[] = [['SET', 'key'], ['GET'], ['MULTI'], ['WATCH', 'key']]
const PUBLISHING_SCRIPT = "redis.call('PUBLISH', ARGV[1], ARGV[2]) return redis.call(ARGV[3], KEYS[1])"

export class ResidentDraw {
  /** The channel on which `transactions` publishes. */
  readonly channel: string
  readonly #random: Random
  readonly #keys: readonly string[]
  /** The keys that may be queues or streams, which a client's SET does not replace. */
  readonly #mayBeObjects = new Set<string>()
  #ttls = 0
  #published = 0

  constructor(random: Random, prefix: string) {
    this.#random = random
    this.channel = `${prefix}news`
    this.#keys = ['', ':\xff'].flatMap((suffix) => TYPES.map((type) => prefix + type + suffix))
  }

  /** Creates some logged values, queues and streams. */
  opening(): Command[] {
    const creations = { string: `SET ${'p'.repeat(2_000)}`, list: 'LPUSH a b c a 1', stream: 'XADD 1-1 f a' }
    return Object.entries(creations).flatMap(([type, creation]) => {
      const keys = this.#keys.filter((key) => key.includes(type) && this.#random.chance(0.6))
      if (type !== 'string') for (const key of keys) this.#mayBeObjects.add(key)
      return keys.map((key) => creation.split(' ').toSpliced(1, 0, key))
    })
  }

  /** A pipeline, which may have a transaction. */
  batch(): Command[] {
    const random = this.#random
    const some = (most: number) =>
      Array.from({ length: 1 + random.below(most) }, () => (random.chance(0.2) ? this.#script() : this.#command()))
    return random.chance(0.7) ? some(6) : [...some(2), ['MULTI'], ...some(6), ['EXEC']]
  }

  /** A pipeline of consecutive transactions, with some single commands between them. */
  transactions(): Command[] {
    const random = this.#random
    // Most rounds have few commands that keep a transaction from sharing a frame with its neighbors.
    const rate = random.pick([0.02, 0.1, 0.4])
    const one = (): Command => {
      if (random.chance(rate)) return ['PUBLISH', this.channel, `${++this.#published}`]
      if (!random.chance(0.3)) return this.#command()
      if (random.chance(0.4)) return this.#script()
      const [key, read] = [random.pick(this.#keys), random.pick(['EXISTS', 'SCARD'])]
      return ['EVAL', PUBLISHING_SCRIPT, '1', key, this.channel, `${++this.#published}`, read]
    }
    const maybe = (chance: number, draw: () => Command) => (random.chance(chance) ? [draw()] : [])
    return Array.from({ length: 2 + random.below(6) }, () => [
      ...maybe(0.25, one),
      ...maybe(rate / 2, () => ['WATCH', `${this.channel}-watched`]),
      ...maybe(rate / 2, () => ['SET', `${this.channel}-watched`, `${++this.#published}`]),
      ['MULTI'],
      ...Array.from({ length: random.below(5) }, () => (random.chance(rate / 4) ? random.pick(FAILING) : one())),
      [random.chance(rate / 2) ? 'DISCARD' : 'EXEC'],
    ]).flat()
  }

  /** Reads the TTL and the content of each key. */
  contents(): Command[] {
    const reads = ['TTL', 'GET', 'HGETALL', 'SMEMBERS', 'ZRANGE 0 -1 WITHSCORES', 'LRANGE 0 -1', 'XRANGE - +']
    return this.#keys.flatMap((key) => [
      ...reads.map((read) => read.split(' ').toSpliced(1, 0, key)),
      ['GET', key + HYPERLOGLOG_SUFFIX],
    ])
  }

  #script(): Command {
    const source = drawScript(this.#random, () => this.#command(true))
    // Redis refuses PFCOUNT in a read-only script, because it may write its cache. Ours only reads.
    const name = this.#random.chance(0.9) || source.includes('PFCOUNT') ? 'EVAL' : 'EVAL_RO'
    return [name, source, '1', this.#random.pick(this.#keys), 'a', '\xff']
  }

  #command(isInScript = false): Command {
    for (;;) {
      const command = drawCommand(this.#random, {
        keys: this.#keys,
        ...(this.#random.chance(0.2) && { names: LIST_COMMANDS }),
        nowMs: Date.now(),
        // No two are equal, so GT and LT do not depend on the time.
        ttlSeconds: [TTL_STEP_SECONDS * (1 + ((++this.#ttls * 7_919) % 100_003))],
        hasAutoIds: false,
      })
      const [name, key] = command as [string, string]
      // Redis writes the count of a single key into its value, and meshmq does not.
      if (name === 'PFCOUNT' && command.length === 2) command.push(key)
      if (/PUSH|LMOVE|XADD|XGROUP/.test(name)) for (const word of command) this.#mayBeObjects.add(word)
      if (/^(SET|P?SETEX)$/.test(name) && !isInScript && this.#mayBeObjects.has(key)) continue
      if (isComparable(command, isInScript)) return command
    }
  }
}

/** Whether the reply has idle times or estimates, which are normalized only outside scripts. */
export function hasTimes([name, ...args]: Command): boolean {
  return name === 'XINFO' || (name === 'XPENDING' && args.length > 2)
}

function isComparable(command: Command, isInScript: boolean): boolean {
  const name = command[0]!
  // Redis specifies neither a lexical range over different scores, nor the size of a page.
  if (name.includes('LEX') || command.includes('BYLEX') || (name.endsWith('SCAN') && command.includes('COUNT')))
    return false
  if (isInScript && hasTimes(command)) return false
  return !LEFT_OUT.test(name) && !(isInScript && (TTL_COMMANDS.test(name) || UNORDERED_COMMANDS.test(name)))
}
