/** `meshmq migrate`: its arguments and help. The migration is loaded on demand, since it needs a Redis client. */
import { type Command, Option } from 'commander'
import { example } from '../io/output.ts'
import type { MigrationOptions } from './migration.ts'

const DETAILS = `A URL is redis://[USER[:PASSWORD]@]HOST[:PORT][/DATABASE], or rediss:// for TLS. Without a database it means all of them.
Passwords may also come from MESHMQ_FROM_PASSWORD and MESHMQ_TO_PASSWORD.
Stop the programs that use the keys first. The source is never changed, and an interrupted copy resumes when you repeat the command.`

export function addMigrateCommand(program: Command): void {
  program
    .command('migrate')
    .description('copy the keys of a Redis into meshmq, or back, and verify the copy')
    .argument('<from>', 'URL of the source')
    .argument('<to>', 'URL of the destination')
    .option('--dry-run', 'only check whether the keys can be copied')
    .addOption(new Option('--verify', 'only compare both sides').conflicts(['dryRun', 'replace']))
    .option('--match <glob>', "select only the keys with this pattern, such as 'bull:*'")
    .option('--replace', 'first delete all selected keys at the destination, also those that the source lacks')
    .option('--tls-ca <file>', 'CAs to trust for rediss://, besides the public ones')
    .option('--tls-cert <file>', 'client certificate, for a server that requires one')
    .option('--tls-key <file>', 'private key of that certificate')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq migrate redis://old:6379 redis://mesh:6379 --dry-run', DETAILS))
    .action(async (from: string, to: string, options: MigrationOptions) => {
      const { migrate } = await import('./migration.ts')
      await migrate(from, to, options)
    })
}
