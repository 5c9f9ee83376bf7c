/**
 * `meshmq repair`: reports the damage in the data directory of a stopped node. With `--accept-loss` it discards the
 * data that cannot be restored.
 */
import type { Command } from 'commander'
import { printJson, printLine } from '../io/output.ts'

interface RepairCommandOptions {
  readonly data: string
  readonly acceptLoss?: boolean
  readonly json?: boolean
}

export function addRepairCommand(program: Command): void {
  program
    .command('repair')
    .description("inspect a stopped node's data directory, and accept data loss")
    .requiredOption('--data <dir>', "the node's data directory")
    .option('--accept-loss', 'accept the loss that the command reports without this option')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq repair --data ./data/n1                 # only reports
  $ meshmq repair --data ./data/n1 --accept-loss

If the cluster's other voters are running, a damaged node needs no repair: start it, and it recovers from its peers.`,
    )
    .action(runRepair)
}

async function runRepair({ data, acceptLoss = false, json }: RepairCommandOptions): Promise<void> {
  // The node's code is imported on demand, so that the other CLI commands start faster.
  const { repairNode } = await import('../../index.ts')
  const report = await repairNode(data, { acceptLoss })
  if (json) return printJson(report)
  const { nodeId, findings, meaning, accepted, losses, checkpointCopy, unchecked } = report
  await printLine(nodeId === undefined ? data : `${data}, node ${nodeId}`)
  for (const finding of findings) await printLine(`  ${finding}`)
  if (findings.length === 0) await printLine(`  nothing is damaged${unchecked ? ' in the log and the store' : ''}`)
  if (unchecked) await printLine(`  not checked: ${unchecked}`)
  if (losses !== undefined) await printLine(losses.length > 0 ? '\nGiven up:' : '\nNo data was given up.')
  for (const loss of losses ?? []) await printLine(`  ${loss}`)
  if (checkpointCopy !== undefined)
    await printLine(
      `\nKeep ${checkpointCopy}: if the store gets damaged too, a repair needs this copy of the checkpoint.`,
    )
  if (accepted) await printLine('\nAccepted. The node can be started.')
  else if (meaning === undefined) await printLine('\nThere is nothing to accept: start the node.')
  else await printLine(`\n${meaning}\n\nTo accept it, run this again with --accept-loss.`)
}
