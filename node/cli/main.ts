#!/usr/bin/env node
/**
 * The entry point of the process. It rejects a Node that is too old before that Node has to parse the program. The
 * program takes a moment to load, and a signal may arrive meanwhile. Process 1 of a container ignores signals without a
 * handler, so `start` installs its handlers first.
 *
 * This file imports nothing that takes time to load, and uses no syntax that an old Node cannot read.
 */
import { problemOfNode } from './process/node-version.ts'

const problem = problemOfNode(process.versions.node)
if (problem === undefined) {
  const args = process.argv.slice(2)
  const { stopRequest } = await import('./process/signals.ts')
  if (args[0] === 'start') stopRequest()
  const { runProgram } = await import('./program.ts')
  await runProgram(args)
} else {
  process.stderr.write(`meshmq: ${problem}\n`)
  process.exitCode = 1
}
