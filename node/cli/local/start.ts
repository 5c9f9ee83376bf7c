/** `meshmq start`: runs one node in this process, from its options (start-options.ts) to its stop in good order. */
import type { Command } from 'commander'
import type { Logger } from '../../logging/logger.ts'
import { outliveOutput } from '../io/output.ts'
import { collectList, collectMembers, collectTokens, logLevelOption } from '../io/parse.ts'
import { stopRequest } from '../process/signals.ts'
import type { StartCommandOptions } from './start-options.ts'

/**
 * How long a stopped node may still write its last log lines, which say why it stopped. A reader that takes longer does
 * not keep the process alive. Milliseconds.
 */
const END_MS = 5_000

export function addStartCommand(program: Command): void {
  program
    .command('start')
    .description('run one node of a cluster')
    .option('--id <id>', 'name of this node, one of --cluster')
    .option('--listen <host:port>', 'where the node listens, for clients, peers and HTTP')
    .option('--cluster <members>', 'all members, this node included: n1=ws://host:port,n2=…', collectMembers)
    .option('--data <dir>', 'data directory of this node alone; created if it is missing')
    .option('--config <file>', 'JSON with the options of startNode; the command line wins over it')
    .option(
      '--cluster-name <name>',
      'name of the cluster; peers and clients of another one are refused (default: meshmq)',
    )
    .option('--secret <secret>', 'secret that all members share (better: MESHMQ_SECRET or --secret-file)')
    .option('--secret-file <file>', 'file that holds the secret')
    .option(
      '--token <token>',
      'token that clients must show; several with commas between them, or repeated (MESHMQ_TOKENS)',
      collectTokens,
    )
    .option(
      '--origin <origin>',
      'browser origin that may connect; several with commas between them, or repeated',
      collectList,
    )
    .option('--amqp <host:port>', 'where the node listens for programs that speak AMQP 0-9-1, as those of RabbitMQ do')
    .option('--tls-cert <file>', "this node's certificate; turns on TLS for clients, peers and HTTP")
    .option('--tls-key <file>', 'private key of that certificate')
    .option('--tls-ca <file>', 'authorities whose certificates all members must show')
    .option('--tls-plain <choice>', 'connections without TLS: refuse (default) or allow')
    .addOption(logLevelOption('default: info'))
    .option('--json', 'log as JSON lines')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq start --id n1 --listen 127.0.0.1:7101 --data ./data/n1 \\
      --cluster n1=ws://127.0.0.1:7101,n2=ws://127.0.0.1:7102,n3=ws://127.0.0.1:7103
  $ MESHMQ_SECRET=… meshmq start --config /etc/meshmq/n1.json --json

Beyond loopback a node starts only with a secret (or --tls-ca) and with tokens. White space around them is ignored.
Ctrl-C, SIGTERM or SIGHUP stops the node in good order. Another one, after half a second or more, ends it at once.`,
    )
    .action(runNode)
}

async function runNode(options: StartCommandOptions): Promise<void> {
  outliveOutput()
  const request = stopRequest()
  // A node's code is loaded only when it is needed. The commands of clients do without it.
  const { gatherOptions } = await import('./start-options.ts')
  const nodeOptions = gatherOptions(options)
  const { startNode } = await import('../../index.ts')
  const { keepHeapHeadroom } = await import('../process/heap-headroom.ts')
  // Nothing is open yet, so there is nothing to close.
  if (request.isMade) return
  try {
    const node = await startNode(nodeOptions)
    keepHeapHeadroom()
    const why = await Promise.race([node.failed, request.made, parentGone()])
    const { logger } = nodeOptions
    if (typeof logger === 'object') tellStop(logger, why)
    await node.stop()
  } finally {
    // The channel to the parent keeps the process alive. A node that could not start, or has failed, must not stay
    // because of it.
    process.channel?.unref()
    setTimeout(() => process.exit(), END_MS).unref()
  }
}

function tellStop(logger: Logger, why: string): void {
  logger.info('the node was asked to stop, and stops in good order', { by: why })
}

/** Resolves when the parent process is gone. A node that `meshmq dev` started must not outlive it, however it ended. */
function parentGone(): Promise<string> {
  return new Promise((resolve) => {
    if (process.connected) process.once('disconnect', () => resolve('the end of its parent process'))
  })
}
