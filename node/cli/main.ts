#!/usr/bin/env node
/**
 * The entry point of the process. It checks Node's version before it loads the program, which an old Node could not
 * parse. For `meshmq start` it also installs the signal handlers first. Loading takes a moment, and process 1 of a
 * container would ignore a signal that arrives without a handler.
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
