/** `meshmq redis`: shows the keys, memory and scripts of Redis clients, and sets the in-memory prefixes. */
import { type Command, Option } from 'commander'
import type { RedisKeyTotals, RedisScriptCost } from '../../../wire/model/management/keyspace.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { approximateSize } from '../io/size.ts'
import { addBullmqCommand } from '../queues/bullmq.ts'
import { addKeyCommands } from './redis-keys.ts'

const TOTALS = ['KEYS', 'BYTES', 'MEMORY']

export function addRedisCommands(program: Command): void {
  const redis = program.command('redis').description('show the keys and scripts of Redis clients')
  addKeyCommands(redis)
  addBullmqCommand(redis)
  const usage = redis
    .command('usage')
    .description('show keys and memory by database and by user, and the scripts that cost most')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq redis usage'))
  addSessionOptions(usage).action(showUsage)
  const set = redis
    .command('set-prefixes')
    .description('keep new lists and streams with these prefixes in memory, instead of creating queues and streams')
    .argument('[prefixes...]', 'prefixes of keys, which replace the present ones')
    .addOption(new Option('--none', 'remove all prefixes').conflicts('reset'))
    .option('--reset', 'restore the default, which is rq:results:')
    .addHelpText('after', example('meshmq redis set-prefixes rq:results: dramatiq-results:'))
  addSessionOptions(set).action((prefixes: string[], options: SessionOptions & { none?: true; reset?: true }) => {
    const hasFlag = options.none ?? options.reset ?? false
    if (prefixes.length > 0 ? hasFlag : !hasFlag) set.error('error: give either prefixes, --none or --reset')
    return withClient(options, (client) => client.admin.setResidentPrefixes(options.reset ? null : prefixes))
  })
}

async function showUsage(options: SessionOptions & { readonly json?: boolean }): Promise<void> {
  const usage = await withClient(options, (client) => client.admin.redisUsage())
  if (options.json) return printJson(usage)
  const tables: [headings: string[], rows: string[][]][] = [
    [['DATABASE', ...TOTALS], usage.databases.map((each) => totalsRow(String(each.database), each))],
    [['USER', ...TOTALS], usage.users.map((each) => totalsRow(each.user || '-', each))],
    [['SCRIPT', 'USER', 'CALLS', 'UNITS', 'SIZE'], usage.scripts.map(scriptRow)],
  ]
  if (usage.users.length === 0) await printLine('no Redis keys, apart from queues and streams')
  for (const [headings, rows] of tables) {
    if (rows.length === 0) continue
    await printTable(headings, rows)
    await printLine('')
  }
  await printLine(`in-memory prefixes: ${usage.residentPrefixes.join(' ') || '(none)'}`)
}

function totalsRow(name: string, { keys, bytes, memoryBytes }: RedisKeyTotals): string[] {
  return [name, String(keys), approximateSize(bytes), approximateSize(memoryBytes)]
}

function scriptRow({ sha, user, calls, units, bytes }: RedisScriptCost): string[] {
  return [sha, user || '-', String(calls), String(units), approximateSize(bytes)]
}
