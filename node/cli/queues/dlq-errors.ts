/** The flag `--error` of `meshmq dlq`. The cluster does not index errors, so the command reads the dead letters. */
import { InvalidArgumentError, Option } from 'commander'
import { errorTextOf } from '../../../client/chosen-dead-letters.ts'
import type { Client, DeadLetter, ListedMessage, ListOptions } from '../../../client/index.ts'
import { limits } from '../../../wire/limits.ts'

/** A queue that holds dead letters, and the filter for them. */
export type Source = readonly [queue: string, filter: Pick<ListOptions, 'origin' | 'reason'>]

export function errorOption(): Option {
  const about = 'only dead letters whose error has this text in its name or message, in any case'
  return new Option('--error <text>', about).argParser((text) => {
    // An unset variable of the shell must not choose all dead letters.
    if (text.trim() === '') throw new InvalidArgumentError('It must not be empty.')
    return text
  })
}

export function hasError(death: DeadLetter, text: string): boolean {
  return errorTextOf(death).toLowerCase().includes(text.toLowerCase())
}

export async function* withError(
  client: Client,
  sources: readonly Source[],
  text: string,
  signal?: AbortSignal,
): AsyncGenerator<{ queue: string; message: ListedMessage }> {
  for (const [queue, filter] of sources) {
    let after: string | undefined
    do {
      const page = await client.queue(queue).list({ ...filter, after, max: limits.namedMessagesMax, signal })
      for (const message of page.messages)
        if (message.isDeadLetter && hasError(message.deadLetters[0]!, text)) yield { queue, message }
      after = page.next
    } while (after !== undefined)
  }
}
