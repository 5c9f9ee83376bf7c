/** `meshmq limit`: shows and sets the limits of the cluster. */
import { Argument, type Command, InvalidArgumentError } from 'commander'
import { clusterLimits, LIMIT_NAMES, type LimitName, type LimitUsage } from '../../../wire/model/cluster-limits.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { formatDuration, parseDuration } from '../io/duration.ts'
import { example, printJson, printTable } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { approximateSize, parseSize } from '../io/size.ts'

export function addLimitCommands(program: Command): void {
  const limit = program.command('limit').description('show and set the limits of the cluster')
  const list = limit
    .command('ls')
    .alias('list')
    .description('list the limits, their use, and the memory that each node needs at a limit')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq limit ls'))
  addSessionOptions(list).action(listLimits)
  const set = limit
    .command('set')
    .description('set a limit; a value below the present use refuses new items, and removes none')
    .addArgument(nameArgument())
    .argument('<value>', 'a number, a size such as 8GiB, or a duration such as 1h')
    .addHelpText('after', example('meshmq limit set partitions 20000'))
  addSessionOptions(set).action((name: LimitName, text: string, options: SessionOptions) => {
    const value = parseValue(set, name, text)
    return withClient(options, (client) => client.admin.setLimit(name, value))
  })
  const reset = limit
    .command('reset')
    .description('restore the default of a limit')
    .addArgument(nameArgument())
    .addHelpText('after', example('meshmq limit reset partitions'))
  addSessionOptions(reset).action((name: LimitName, options: SessionOptions) =>
    withClient(options, (client) => client.admin.setLimit(name, null)),
  )
}

function nameArgument(): Argument {
  return new Argument('<name>', 'name of the limit').choices(LIMIT_NAMES)
}

function parseValue(command: Command, name: LimitName, text: string): number {
  const { unit, highest } = clusterLimits[name]
  try {
    return { count: parseInteger(1, highest), bytes: parseSize, ms: parseDuration(1, highest) }[unit](text)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    return command.error(`error: '${text}' is no valid value for ${name}. ${error.message}`)
  }
}

async function listLimits(options: SessionOptions & { readonly json?: boolean }): Promise<void> {
  const limits = await withClient(options, (client) => client.admin.limits())
  if (options.json) return printJson(limits)
  await printTable(['NAME', 'USED', 'LIMIT', 'USE', 'HIGHEST', 'MEMORY'], limits.map(rowOf))
}

function rowOf({ name, unit, used, limit, highest, memoryBytes }: LimitUsage): string[] {
  const format = { count: String, bytes: approximateSize, ms: formatDuration }[unit]
  const percent = `${Math.floor((100 * used) / limit)}%`
  const memory = memoryBytes === 0 ? '-' : approximateSize(memoryBytes)
  return [name, used === 0 ? '0' : format(used), format(limit), percent, format(highest), memory]
}
