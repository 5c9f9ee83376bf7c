/** `meshmq request`: sends a request, and prints its reply, its stream, or the replies of all responders. */
import { type Command, Option } from 'commander'
import type { Client, Message, ResponderResult } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { aboutBodies, addBodyOptions, type BodyOptions, readContent } from '../io/body.ts'
import { parseDuration } from '../io/duration.ts'
import { codeOf, explain, thrownBy } from '../io/format-error.ts'
import { formatBody, hintWhile, printJson, printLine, printTable } from '../io/output.ts'
import { collectHeader } from '../io/parse.ts'
import { bodyOf, describeBody, describeDetails, printRaw } from '../io/print-message.ts'
import { escapeControls } from '../io/terminal-text.ts'

interface RequestCommandOptions extends SessionOptions, BodyOptions {
  readonly timeout: number
  readonly header?: Readonly<Record<string, string>>
  readonly stream?: boolean
  readonly all?: boolean
  readonly json?: boolean
  readonly raw?: boolean
}

export function addRequestCommand(program: Command): void {
  const command = program
    .command('request')
    .description('send a request and print the reply, a streamed reply, or the replies of all responders')
    .argument('<topic>', 'topic of a service, such as price.quote')
    .argument('[body]', 'text; - reads standard input (default: an empty string)')
    .option(
      '-t, --timeout <duration>',
      'how long to wait for the reply or for each chunk, such as 30s',
      parseDuration(1, Number.MAX_SAFE_INTEGER),
      5_000,
    )
    .option('-H, --header <key=value>', "a header, also as 'Key: value'; repeatable", collectHeader)
    .option('--stream', 'print each chunk of a streamed reply as it arrives')
    .addOption(new Option('--all', 'ask every responder, and print a row for each').conflicts(['stream', 'raw']))
  addBodyOptions(command)
    .option('--json', 'one JSON object a line: headers and body, or error; with --all also responder')
    .addOption(new Option('--raw', 'print the body of the reply as it is, without a line feed').conflicts('json'))
  addSessionOptions(command).addHelpText(
    'after',
    `
Examples:
  $ meshmq request price.quote '{"sku":7}' -j
  $ meshmq request time.now --timeout 500ms
  $ meshmq request image.resize --file photo.png --raw > small.png
  $ meshmq request logs.tail --stream --timeout 1h
  $ meshmq request cache.size --all
${aboutBodies}

If the topic has no responder, the command fails at once with NoResponders. It also fails if a
stream breaks off, or if any responder of --all fails. Ctrl-C cancels the request.

If a handler throws, the error's code and data are printed. In JSON, error has code and message,
and the thrown error as cause: name, message, code, data.`,
  )
  command.action(async (topic: string, argument: string | undefined, options: RequestCommandOptions) => {
    const { body, contentType } = (await readContent(argument, options)) ?? { body: '' }
    const sent = { timeoutMs: options.timeout, headers: options.header ?? {}, contentType }
    const hint = `waiting up to ${options.timeout / 1_000} s for a reply to '${topic}'`
    const ask = async (client: Client): Promise<void> => {
      if (options.all) return printResults(topic, await hintWhile(hint, client.requestAll(topic, body, sent)), options)
      if (!options.stream) return printReply(await hintWhile(hint, client.request(topic, body, sent)), options)
      const chunks = client.requestStream(topic, body, sent)
      const first = await hintWhile(hint, chunks.next())
      if (!first.done) await printReply(first.value, options)
      for await (const chunk of chunks) await printReply(chunk, options)
    }
    try {
      // Closing the client cancels its request, after a signal and when standard output fails.
      await withClient(options, ask)
    } catch (error) {
      // The request has failed even if its error cannot be printed.
      if (options.json && thrownBy(error)) await printJson(errorAsJson(error)).catch(() => {})
      throw error
    }
  })
}

function printReply(reply: Message, { json, raw }: RequestCommandOptions): Promise<void> {
  if (json) return printJson(replyAsJson(reply))
  return raw ? printRaw(reply) : printLine(formatBody(bodyOf(reply)) + describeDetails(Object.entries(reply.headers)))
}

async function printResults(
  topic: string,
  results: readonly ResponderResult[],
  { json }: RequestCommandOptions,
): Promise<void> {
  if (results.length === 0) throw new MeshError('NoResponders', `no client responds to '${topic}'`)
  if (json) for (const result of results) await printJson(resultAsJson(result))
  else await printTable(['CLIENT', 'NODE', 'SESSION', 'STATUS', 'REPLY'], results.map(rowOf), ['CLIENT'])
  const errors = results.flatMap((result): MeshError[] => (result.status === 'rejected' ? [result.reason] : []))
  if (errors.length === 0) return
  const text = `request to '${topic}': ${errors.length} of ${results.length} responders failed`
  throw new MeshError(errors[0]!.code, text, { outcome: 'unknown' })
}

/** Control characters are escaped in a pipe too, so that no reply can pass for the row of another responder. */
function rowOf(result: ResponderResult): string[] {
  const { client, node, session } = result.responder
  const end =
    result.status === 'fulfilled'
      ? ['answered', describeBody(bodyOf(result.value))]
      : [codeOf(result.reason), explain(result.reason)]
  return [client || '(no name)', node || '-', String(session), ...end].map((cell) => escapeControls(cell))
}

function resultAsJson(result: ResponderResult): object {
  const end = result.status === 'fulfilled' ? replyAsJson(result.value) : errorAsJson(result.reason)
  return { responder: result.responder, ...end }
}

function replyAsJson(reply: Message): object {
  return { headers: reply.headers, body: bodyOf(reply) }
}

function errorAsJson(error: unknown): object {
  const thrown = thrownBy(error)
  const cause = thrown && { name: thrown.name, message: thrown.message, code: thrown.code, data: thrown.data }
  return { error: { code: codeOf(error), message: (error as Error).message, cause } }
}
