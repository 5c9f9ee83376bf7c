/** Gets passwords without their standing on the command line, where other users of the machine could read them. */
import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { MeshError } from '../../../wire/errors.ts'
import { readTextFile } from './text-file.ts'

const VARIABLE = 'MESHMQ_NEW_PASSWORD'

/** From the file, else from the variable MESHMQ_NEW_PASSWORD, else from the terminal. Rejects with MeshError Validation. */
export async function readNewPassword(file: string | undefined): Promise<string> {
  const given = file === undefined ? process.env[VARIABLE] : readTextFile(file)
  // Editors and `echo` end a file with a line feed.
  const password = given?.replace(/\r?\n$/, '') ?? (await askTwice())
  if (password === '') throw new MeshError('Validation', 'the password is empty')
  return password
}

async function askTwice(): Promise<string> {
  if (!process.stdin.isTTY) {
    throw new MeshError('Validation', `there is nobody to ask: give the password by --new-password-file or ${VARIABLE}`)
  }
  const password = await askHidden('New password: ')
  if ((await askHidden('The same again: ')) !== password) {
    throw new MeshError('Validation', 'the two passwords differ')
  }
  return password
}

/** Asks without showing what is typed. */
export async function askHidden(question: string): Promise<string> {
  // The terminal's own echo is off while readline reads key by key, and readline writes into the void.
  const output = new Writable({ write: (_chunk, _encoding, done) => done() })
  const terminal = createInterface({ input: process.stdin, output, terminal: true })
  const interrupted = new Promise<never>((_, reject) => {
    terminal.once('SIGINT', () => reject(new MeshError('Aborted', 'nothing was changed', { outcome: 'not-applied' })))
  })
  process.stderr.write(question)
  try {
    return await Promise.race([terminal.question(''), interrupted])
  } finally {
    terminal.close()
    process.stderr.write('\n')
  }
}
