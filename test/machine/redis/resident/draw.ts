/** Draws transactions with raw commands, scripts, carried values and pieces of conversions. */
import type { Machine } from '../../../../node/machine/index.ts'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import { drawCommand, GROUP_COMMANDS } from '../../../redis-keyspace/draw.ts'
import { drawScript } from '../../../redis-keyspace/lua/draw.ts'
import type { Chooser } from '../../random/draws.ts'
import { piece } from './commands.ts'

/** One for each type. */
const OWN_KEYS = ['own.string', 'own.hash', 'own.set', 'own.zset', 'own.list', 'own.stream']

/** `names` are those that operations and other protocols use. Some transactions get the operations of `mixed`. */
export function drawResident(
  random: Chooser,
  machine: Machine,
  names: readonly string[],
  mixed: () => RedisTransaction,
): RedisTransaction {
  const logged = names.filter((name) => machine.redis.describe(name).logRange !== undefined)
  if (random.chance(0.2)) {
    const begun = names.find((name) => machine.redis.conversionOf(name) !== undefined)
    return drawPiece(random, machine, begun ?? random.pick(names))
  }
  const command = () => {
    const keys = random.chance(0.8) ? OWN_KEYS : OWN_KEYS.map(() => random.pick(names))
    const ofGroups = random.chance(0.15) && { names: GROUP_COMMANDS }
    return drawCommand(random, { ...ofGroups, keys, nowMs: machine.wallMs, ttlSeconds: [1, 2, 100], garbage: 0.05 })
  }
  const sha = () => random.pick(machine.redis.scriptCosts())?.sha ?? 'missing'
  const rows = {
    command,
    // This frees the name for another form.
    deletion: () => ['DEL', random.pick(names)],
    update: () => [...random.oneOf(['APPEND'], ['HDEL'], ['EXPIRE']), random.pick(logged) ?? OWN_KEYS[0]!, '1'],
    script: () => [random.oneOf('EVAL', 'EVAL', 'EVAL_RO'), drawScript(random, command), '0', 'argument'],
    stored: () => [random.oneOf('EVALSHA', 'EVALSHA_RO'), sha(), '0'],
    store: () => ['SCRIPT', ...random.oneOf(['LOAD', 'return 1'], ['EXISTS', sha()], ['FLUSH'])],
  }
  const commands = Array.from({ length: random.oneOf(1, 1, 4) }, () => ({
    database: random.chance(0.9) ? 0 : 15,
    isResp3: random.chance(0.3),
    otherVoters: machine.version >= 9 ? random.oneOf(0, 1, 4) : 0,
    args: rows[random.rowOf(rows, { command: 12, store: 0.5 })](),
  }))
  const contents = logged.flatMap((name) => (random.chance(0.8) ? drawPiece(random, machine, name).contents! : []))
  return { ...(random.chance(0.2) ? mixed() : { operations: [] }), commands, contents }
}

/** The machine cannot check the content. Most pieces are the next one of their key. */
function drawPiece(random: Chooser, { redis }: Machine, name: string): RedisTransaction {
  const { kind, length, version: current } = redis.describe(name)
  const version = random.chance(0.9) ? current : ''
  if (kind === 'value') return piece(name, { version, type: random.oneOf('string', 'hash'), items: ['1', '2'] })
  const from = random.chance(0.9) ? (redis.conversionOf(name)?.size ?? 0) : 1
  const items = Array.from({ length: random.oneOf(0, 1, 2, length - from) }, (_, i) =>
    kind === 'stream' ? [`0-${from + i + 1}`, '2', 'f', 'a'] : ['a'],
  )
  return piece(name, { version, type: kind === 'stream' ? kind : 'list', from, items: items.flat() })
}
