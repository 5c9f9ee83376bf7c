/** `meshmq reply`: answers requests with a fixed body, or echoes them. */
import type { Command } from 'commander'
import type { Client } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { aborted, addSessionOptions, type SessionOptions, withStoppableClient } from '../connect/connect.ts'
import { aboutBodies, addBodyOptions, type BodyOptions, type Content, readContent } from '../io/body.ts'
import { outputFailed, printHint, printJson, printLine } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { bodyOf, describeBody, describeDetails } from '../io/print-message.ts'

interface ReplyCommandOptions extends SessionOptions, BodyOptions {
  readonly echo?: boolean
  readonly count?: number
  readonly json?: boolean
}

export function addReplyCommand(program: Command): void {
  const command = program
    .command('reply')
    .description('answer requests; several responders share them')
    .argument('<pattern>', 'the topics to answer; * stands for one word, # for any number')
    .argument('[body]', 'the reply; - reads standard input')
    .option('--echo', 'answer with the body of the request')
    .option('-n, --count <n>', 'exit after this many replies', parseInteger(1))
  addBodyOptions(command).option('--json', 'print each request as JSON: topic, headers, body')
  addSessionOptions(command).addHelpText(
    'after',
    `
Examples:
  $ meshmq reply price.quote '{"price":3}' -j
  $ meshmq reply 'test.#' --echo
${aboutBodies}

The command prints each request. Ctrl-C ends it.`,
  )
  command.action(async (pattern: string, argument: string | undefined, options: ReplyCommandOptions) => {
    if ((argument === undefined && options.file === undefined) === (options.echo !== true)) {
      throw new MeshError('Validation', 'reply takes either a body or --echo')
    }
    const content = await readContent(argument, options)
    await withStoppableClient(options, (client, stop) => answerRequests(client, pattern, content, options, stop))
  })
}

async function answerRequests(
  client: Client,
  pattern: string,
  content: Content | undefined,
  options: ReplyCommandOptions,
  stop: AbortSignal,
): Promise<void> {
  const { count = Number.POSITIVE_INFINITY } = options
  const { reply } = await import('../../../client/index.ts')
  let answered = 0
  const { promise: enough, resolve: finish } = Promise.withResolvers<void>()
  await client.respond(pattern, async (request) => {
    const { topic, headers, contentType, raw } = request
    const body = bodyOf(request)
    // A request is answered even if printing it fails. The failure aborts `outputFailed`, which ends the command.
    const printed = options.json
      ? printJson({ topic, headers, body })
      : printLine(`${topic} ${describeBody(body)}${describeDetails(Object.entries(headers))}`)
    await printed.catch(() => {})
    answered += 1
    if (answered >= count) finish()
    if (content !== undefined) return reply(content.body, { contentType: content.contentType })
    return contentType === undefined ? request.body : reply(raw, { contentType })
  })
  printHint(`answering requests to '${pattern}'; Ctrl-C ends it`)
  await Promise.race([enough, aborted(stop), aborted(outputFailed)])
  // Pending replies are sent before the connection closes.
  await client.drain()
}
