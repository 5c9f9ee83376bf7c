/** The flags `--error` and `--by-error` of `meshmq dlq`. The cluster does not index errors, so they read the messages. */
import { InvalidArgumentError, Option } from 'commander'
import type { Client, ListedMessage, ListOptions } from '../../../client/index.ts'
import { limits } from '../../../wire/limits.ts'
import { errorMatcher, groupByError } from '../../../wire/model/management/error-groups.ts'
import { printJson, printLine, printNote, printTable } from '../io/output.ts'
import { oneLine } from '../io/terminal-text.ts'

/** A question lists at most this many of the errors that it covers. */
const ERRORS_NOTED = 10

type Letters = readonly { readonly error: string }[]

/** A queue that holds dead letters, and the filter for them. */
export type Source = readonly [queue: string, filter: Pick<ListOptions, 'origin' | 'reason'>]

export function errorOption(): Option {
  const about = 'only dead letters whose error contains this text, or is this row of ls --by-error'
  return new Option('--error <text>', about).argParser((text) => {
    // An unset variable of the shell must not choose all dead letters.
    if (text.trim() === '') throw new InvalidArgumentError('It must not be empty.')
    return text
  })
}

export async function printByError(letters: Letters, json = false): Promise<void> {
  const counts = groupByError(letters).map(({ error, items }) => ({ error, messages: items.length }))
  if (json) return printJson(counts)
  if (counts.length === 0) return printLine('no dead letters')
  const rows = counts.map(({ error, messages }) => [messages, oneLine(error)])
  await printTable(['MESSAGES', 'ERROR'], rows, ['ERROR'])
}

/** Names the errors that a text has found, since it may be a part of more errors than the user has in mind. */
export function noteErrors(letters: Letters): void {
  const groups = groupByError(letters)
  for (const { error, items } of groups.slice(0, ERRORS_NOTED)) printNote(`${items.length} with ${oneLine(error)}`)
  if (groups.length > ERRORS_NOTED) printNote("and rarer errors, which 'meshmq dlq ls --by-error' lists")
}

export async function* withError(
  client: Client,
  sources: readonly Source[],
  text: string,
  signal?: AbortSignal,
): AsyncGenerator<{ queue: string; message: ListedMessage }> {
  const hasError = errorMatcher(text)
  for (const [queue, filter] of sources) {
    let after: string | undefined
    do {
      const page = await client.queue(queue).list({ ...filter, after, max: limits.namedMessagesMax, signal })
      for (const message of page.messages)
        if (message.isDeadLetter && hasError(message.deadLetters[0]!)) yield { queue, message }
      after = page.next
    } while (after !== undefined)
  }
}
