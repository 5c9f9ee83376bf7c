/** `meshmq request`: sends a request and prints the reply. */
import { type Command, Option } from 'commander'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { aboutBodies, addBodyOptions, type BodyOptions, readContent } from '../io/body.ts'
import { parseDuration } from '../io/duration.ts'
import { formatBody, hintWhile, printJson, printLine } from '../io/output.ts'
import { collectHeader } from '../io/parse.ts'
import { bodyOf, describeDetails, printRaw } from '../io/print-message.ts'

interface RequestCommandOptions extends SessionOptions, BodyOptions {
  readonly timeout: number
  readonly header?: Readonly<Record<string, string>>
  readonly json?: boolean
  readonly raw?: boolean
}

export function addRequestCommand(program: Command): void {
  const command = program
    .command('request')
    .description('send a request and print the reply')
    .argument('<topic>', 'such as price.quote')
    .argument('[body]', 'text; - reads standard input (default: an empty string)')
    .option(
      '-t, --timeout <duration>',
      'how long to wait for the reply, such as 30s',
      parseDuration(1, Number.MAX_SAFE_INTEGER),
      5_000,
    )
    .option('-H, --header <key=value>', "a header, also as 'Key: value'; repeatable", collectHeader)
  addBodyOptions(command)
    .option('--json', 'print the reply as JSON: headers, body')
    .addOption(new Option('--raw', 'print the body of the reply as it is, without a line feed').conflicts('json'))
  addSessionOptions(command).addHelpText(
    'after',
    `
Examples:
  $ meshmq request price.quote '{"sku":7}' -j
  $ meshmq request time.now --timeout 500ms
  $ meshmq request image.resize --file photo.png --raw > small.png
${aboutBodies}

If the topic has no responder, the command fails at once with NoResponders.`,
  )
  command.action(async (topic: string, argument: string | undefined, options: RequestCommandOptions) => {
    const { body, contentType } = (await readContent(argument, options)) ?? { body: '' }
    await withClient(options, async (client) => {
      const replying = client.request(topic, body, {
        timeoutMs: options.timeout,
        headers: options.header ?? {},
        contentType,
      })
      const reply = await hintWhile(`waiting up to ${options.timeout / 1_000} s for a reply to '${topic}'`, replying)
      if (options.json) await printJson({ headers: reply.headers, body: bodyOf(reply) })
      else if (options.raw) await printRaw(reply)
      else await printLine(formatBody(bodyOf(reply)) + describeDetails(reply.headers))
    })
  })
}
