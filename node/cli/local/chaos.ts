/**
 * `meshmq chaos`: runs clusters of this program on this machine under faults. All of its options belong to jepsen-lite.
 * This file only leads there, so that no other command loads jepsen-lite.
 */
import process from 'node:process'
import type { Command } from 'commander'

export function addChaosCommand(program: Command): void {
  program
    .command('chaos')
    .description('run clusters under faults and judge what clients saw (0 valid, 1 invalid, 2 unknown)')
    .helpOption(false)
    .allowUnknownOption()
    .argument('[options...]', 'see `meshmq chaos --help`')
    .action(async (options: readonly string[]) => {
      const { runCli } = await import('../../../jepsen-lite/index.ts')
      process.exitCode = await runCli(options, 'meshmq chaos')
    })
}
