/** `meshmq usage`: shows a user's quotas, and the queues and streams that hold its messages. */
import type { Command } from 'commander'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import {
  type CustomerUsage,
  isSizeQuota,
  type UsageLocation,
  type UserQuotas,
  type UserUsage,
} from '../../../wire/model/quotas.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { approximateSize } from '../io/size.ts'

export function addUsageCommand(program: Command): void {
  const usage = program
    .command('usage')
    .description("show a user's quotas, and where its messages are")
    .argument('[user]', 'name of the user; by default the one that logs in')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq usage shop'))
  addSessionOptions(usage).action(showUsage)
}

async function showUsage(user: string | undefined, options: SessionOptions & { readonly json?: boolean }) {
  const usage = await withClient(options, (client) => client.usage({ user }))
  if (options.json) return printJson(usage)
  const quotas = [...usage.quotas, ...(usage.identityQuotas ?? [])]
  if (quotas.length === 0) await printLine(`the user '${usage.user}' has no quotas that this login may see`)
  else await printTable(['QUOTA', 'USED', 'LIMIT'], quotas.map(quotaRow))
  if (usage.customers !== undefined) {
    await printLine('')
    await printTable(['CUSTOMER', 'QUOTA', 'USED', 'SHARE'], usage.customers.map(customerRow))
  }
  if (usage.locations.length === 0) return
  await printLine('')
  await printTable(['KIND', 'NAME', 'BYTES', 'QUEUED'], usage.locations.map(locationRow))
  for (const hint of hintsFor(usage)) printNote(hint)
}

function quotaRow({ quota, used, limit }: { quota: keyof UserQuotas; used?: number; limit: number }): string[] {
  const format = isSizeQuota(quota) ? approximateSize : String
  return [quota, used === undefined ? '-' : format(used), format(limit)]
}

function customerRow({ principal, quota, used, share }: CustomerUsage): string[] {
  const format = isSizeQuota(quota) ? approximateSize : String
  return [principal, quota, format(used), share === undefined ? '-' : format(share)]
}

function locationRow(location: UsageLocation): string[] {
  const { kind, name = isOthers(location) ? '(others)' : '-', bytes, messages } = location
  return [kind, name, approximateSize(bytes), String(messages)]
}

function isOthers({ kind, name }: UsageLocation): boolean {
  return name === undefined && kind !== 'transactions'
}

function* hintsFor({ user, locations }: UserUsage): Iterable<string> {
  if (locations.some(({ name }) => name === DEAD_LETTERS)) {
    yield "'meshmq dlq ls' counts the dead letters, and 'meshmq dlq purge' deletes them and their failed flows"
  }
  if (locations.some(isOthers)) {
    yield `(others) sums what this login may not see, and all but the 1,000 largest: an operator can run 'meshmq usage ${user}'`
  }
}
