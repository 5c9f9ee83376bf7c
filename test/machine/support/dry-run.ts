/** Runs a dry run of definitions on a test's machine, without time slices. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { encode } from '../../../wire/values/msgpack.ts'
import type { Client, World } from './world.ts'

function finish<T>(steps: Generator<undefined, T>): T {
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value
}

/** Begins a dry run of the client's commands. `apply` returns why the cluster would reject one. */
export function dryRunOf({ machine }: World, { session }: Client) {
  const run = finish(machine.dryRun(session)!)
  return { run, apply: (command: ControlCommand) => finish(run.apply(encode(command))) }
}
