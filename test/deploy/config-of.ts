/** The configuration that `meshmq start` makes of its arguments. */
import { Command } from 'commander'
import { adapters } from '../../node/adapters/list.ts'
import { addStartCommand } from '../../node/cli/local/start.ts'
import { gatherOptions } from '../../node/cli/local/start-options.ts'
import { type NodeConfig, parseNodeOptions } from '../../node/config/config.ts'

export async function configOf(args: readonly string[]): Promise<NodeConfig> {
  const program = new Command()
  addStartCommand(program)
  let config: NodeConfig | undefined
  program.commands[0]!.action((options) => {
    config = parseNodeOptions({ ...gatherOptions(options), logger: false }, adapters)
  })
  await program.parseAsync(args, { from: 'user' })
  return config!
}
