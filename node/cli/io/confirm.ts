/** The confirmation prompt of commands that delete or move data. */
import { once } from 'node:events'
import { createInterface } from 'node:readline/promises'
import { MeshError } from '../../../wire/errors.ts'

/** Resolves on yes, and rejects on any other answer or if standard input is not a terminal. */
export async function confirm(question: string): Promise<void> {
  if (!process.stdin.isTTY)
    throw new MeshError('Validation', `${question} Standard input is not a terminal: confirm with --yes`)
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  try {
    // Ctrl-C and Ctrl-D close the terminal. Depending on the version of Node, the question then rejects or never ends.
    const closed = once(terminal, 'close').then(() => '')
    const answer = await Promise.race([terminal.question(`${question} [y/N] `), closed]).catch(() => '')
    if (!/^y(es)?$/i.test(answer.trim()))
      throw new MeshError('Aborted', 'nothing was changed', { outcome: 'not-applied' })
  } finally {
    terminal.close()
  }
}
