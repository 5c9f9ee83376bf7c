/** Reads passwords. They are never arguments, since other users of the machine can read the command line. */
import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { MeshError } from '../../../wire/errors.ts'
import { readTextFile, withoutFinalLineEnds } from '../../base/text-file.ts'

const VARIABLE = 'MESHMQ_NEW_PASSWORD'

export async function readNewPassword(file: string | undefined): Promise<string> {
  const given = file === undefined ? process.env[VARIABLE] : withoutFinalLineEnds(readTextFile(file))
  // Remove a final line feed, which the environment variable may have if it was filled from a file.
  const password = given?.replace(/\r?\n$/, '') ?? (await promptTwice())
  if (password === '') throw new MeshError('Validation', 'the password is empty')
  return password
}

async function promptTwice(): Promise<string> {
  if (!process.stdin.isTTY) {
    const advice = `give the password by --new-password-file or ${VARIABLE}`
    throw new MeshError('Validation', `standard input is not a terminal: ${advice}`)
  }
  const password = await promptHidden('New password: ')
  if ((await promptHidden('Repeat the password: ')) !== password) {
    throw new MeshError('Validation', 'the two passwords differ')
  }
  return password
}

export async function promptHidden(prompt: string): Promise<string> {
  // Readline turns the terminal's echo off, and echoes the input itself. Give it an output that discards everything.
  const output = new Writable({ write: (_chunk, _encoding, done) => done() })
  const terminal = createInterface({ input: process.stdin, output, terminal: true })
  const interrupted = new Promise<never>((_, reject) => {
    terminal.once('SIGINT', () => reject(new MeshError('Aborted', 'nothing was changed', { outcome: 'not-applied' })))
  })
  process.stderr.write(prompt)
  try {
    return await Promise.race([terminal.question(''), interrupted])
  } finally {
    terminal.close()
    process.stderr.write('\n')
  }
}
