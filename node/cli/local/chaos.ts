/**
 * `meshmq chaos`: runs local clusters under fault injection. jepsen-lite parses all options. It is imported on demand,
 * so that no other command loads it.
 */
import process from 'node:process'
import type { Command } from 'commander'

export function addChaosCommand(program: Command): void {
  program
    .command('chaos')
    .description('test a cluster, or your own application, under faults (0 valid, 1 invalid, 2 unknown)')
    .helpOption(false)
    .allowUnknownOption()
    .argument('[options...]', 'see `meshmq chaos --help`')
    .action(async (options: readonly string[]) => {
      const { runCli } = await import('../../../jepsen-lite/index.ts')
      process.exitCode = await runCli(options, 'meshmq chaos')
    })
}
