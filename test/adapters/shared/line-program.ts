/** The commands `dev` and `start` with the line adapter added to the list of adapters. */
import { Command } from 'commander'
import { adapters } from '../../../node/adapters/list.ts'
import { addDevCommand } from '../../../node/cli/local/dev.ts'
import { addStartCommand } from '../../../node/cli/local/start.ts'
import { lineAdapter } from './line-adapter.ts'

export function lineProgram(defaultPort: number): Command {
  const longerList = { ...adapters, line: lineAdapter(defaultPort) }
  const program = new Command('meshmq')
  addDevCommand(program, longerList)
  addStartCommand(program, longerList)
  return program
}
