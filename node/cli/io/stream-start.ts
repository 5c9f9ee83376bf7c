/** The options that name a position in a stream. */
import { type Command, Option } from 'commander'
import type { ReadFrom } from '../../../client/index.ts'
import { collectList, parseInteger, parseTime } from './parse.ts'

export interface StartOptions {
  readonly from?: 'first' | 'last' | 'new'
  readonly offset?: readonly number[]
  readonly time?: Date
  readonly after?: string
}

/** `fromText` is the help text of `--from`. */
export function addStartOptions(command: Command, fromText: string): Command {
  const starts = [
    new Option('--from <start>', fromText).choices(['first', 'last', 'new']),
    new Option('--offset <n,…>', 'begin at this offset; one for each partition').argParser(parseOffsets),
    new Option('--time <time>', 'begin at this time, such as 2027-01-31T09:00').argParser(parseTime),
    new Option('--after <position>', "begin after the message with this position, which 'stream read --json' prints"),
  ]
  for (const start of starts) {
    command.addOption(start.conflicts(starts.filter((other) => other !== start).map((other) => other.name())))
  }
  return command
}

export function startOf({ from, offset, time, after }: StartOptions): ReadFrom | undefined {
  if (offset !== undefined) return { offset }
  if (time !== undefined) return { time }
  return after === undefined ? from : { after }
}

function parseOffsets(text: string): number[] {
  return collectList(text).map(parseInteger(0))
}
