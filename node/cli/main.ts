#!/usr/bin/env node
/**
 * The first file of the process. It refuses a Node that is too old before that Node has to read the program. The
 * program takes a moment to load, and a signal may come before that. Process 1 of a container ignores a signal that it
 * has no handler for, so a node's handlers are set first.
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
