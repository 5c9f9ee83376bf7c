/** `meshmq start`: runs one node in this process, from reading its options (start-options.ts) to its graceful stop. */

import { setImmediate } from 'node:timers/promises'
import type { Command } from 'commander'
import { adapters as builtInAdapters } from '../../adapters/list.ts'
import type { AdapterList } from '../../adapters/shared/adapter.ts'
import { kebabCase } from '../../base/option-names.ts'
import { outliveOutput, printLine } from '../io/output.ts'
import { collectList, collectMembers, collectTokens, logLevelOption } from '../io/parse.ts'
import { parseSize } from '../io/size.ts'
import { stopRequest } from '../process/signals.ts'
import { DEV_CHILD_VARIABLE } from './node-process.ts'
import type { StartCommandOptions } from './start-options.ts'

/**
 * How long a stopped node may take to write its last log lines, which give the reason for the stop. After that the
 * process exits, even if the reader of the log is slower. Milliseconds.
 */
const END_MS = 5_000

export function addStartCommand(program: Command, adapters: AdapterList = builtInAdapters): void {
  const command = program
    .command('start')
    .description('run one node of a cluster')
    .option('--id <id>', 'name of this node')
    .option('--listen <host:port>', 'where the node listens, for clients, peers and HTTP')
    .option(
      '--cluster <members>',
      'the members of a new cluster, this node included: n1=ws://host:port,n2=…',
      collectMembers,
    )
    .option('--join <url>', 'a member of a running cluster to join; comma-separated or repeated', collectList)
    .option('--advertise <url>', 'where the other members reach this node (default: as in --cluster, or --listen)')
    .option('--voter', 'join as a voter (default: only while the cluster has fewer than three voters)')
    .option('--no-voter', 'join as a learner, and stay one')
    .option('--data <dir>', 'data directory, not shared with other nodes; created if missing')
    .option('--config <file>', 'JSON file with the options of startNode; flags take precedence')
    .option(
      '--cluster-name <name>',
      'name of the cluster; peers and clients of another one are refused (default: meshmq)',
    )
    .option('--secret <secret>', 'secret that all members share (better: MESHMQ_SECRET or --secret-file)')
    .option('--secret-file <file>', 'file that holds the secret')
    .option(
      '--access-key-secret-file <file>',
      'file with the value from which access keys derive, the same on all members (MESHMQ_ACCESS_KEY_SECRET)',
    )
    .option(
      '--token <token>',
      'token that clients must present; comma-separated or repeated (MESHMQ_TOKENS)',
      collectTokens,
    )
    .option('--origin <origin>', 'browser origin that may connect; comma-separated or repeated', collectList)
    .option(
      '--proxy-protocol <network>',
      'balancers that send a PROXY header; comma-separated or repeated',
      collectList,
    )
  for (const [name, { clients, protocol, addressFlags = {}, listFlags = {}, switchFlags = {} }] of Object.entries(
    adapters,
  )) {
    const flag = `--${kebabCase(name)}`
    command.option(`${flag} <host:port>`, `where the node listens for ${clients} (${protocol})`)
    for (const [field, help] of Object.entries(addressFlags)) command.option(`${flag}-${field} <host:port>`, help)
    for (const [field, help] of Object.entries(switchFlags)) command.option(`${flag}-${kebabCase(field)}`, help)
    for (const [field, help] of Object.entries(listFlags)) {
      command.option(`${flag}-${field} <name>`, `${help}; comma-separated or repeated`, collectList)
    }
  }
  command
    .option('--tls-cert <file>', "this node's certificate; turns on TLS for clients, peers and HTTP")
    .option('--tls-key <file>', 'private key of that certificate')
    .option('--tls-ca <file>', 'CAs that must have signed the certificates of all members')
    .option('--tls-client-ca <file>', 'CAs whose certificates log clients in')
    .option('--tls-plain <choice>', 'connections without TLS: refuse (default) or allow')
    .option('--bucket-endpoint <url>', 'S3-compatible store for offloaded segments (default: Amazon S3)')
    .option('--bucket-region <region>', 'region of the bucket (AWS_REGION)')
    .option('--bucket-credentials-file <file>', 'file like ~/.aws/credentials (default: the AWS_… variables)')
    .option('--bucket-local-bytes <size>', 'limit for local copies of offloaded segments (default: 10GiB)', (text) =>
      text === '0' ? 0 : parseSize(text),
    )
    .addOption(logLevelOption('default: info'))
    .option('--json', 'log as JSON lines')
    .option('--dry-run', 'check the options and exit, without opening the data directory or a port')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq start --id n1 --listen 127.0.0.1:7101 --data ./data/n1 \\
      --cluster n1=ws://127.0.0.1:7101,n2=ws://127.0.0.1:7102,n3=ws://127.0.0.1:7103
  $ meshmq start --id n4 --listen 127.0.0.1:7104 --data ./data/n4 --join ws://127.0.0.1:7101 --voter
  $ MESHMQ_SECRET=… meshmq start --config /etc/meshmq/n1.json --json

On a non-loopback address a node needs a secret (or --tls-ca) and tokens, of at least 16 characters. White space
around them is ignored. To rotate the secret, MESHMQ_SECOND_SECRET names another one that the node accepts.
Ctrl-C, SIGTERM or SIGHUP stops the node gracefully. A second signal, at least half a second later, ends it at once.`,
    )
    .action((options: StartCommandOptions) => (options.dryRun ? checkOptions : runNode)(options, adapters))
}

async function checkOptions(options: StartCommandOptions, adapters: AdapterList): Promise<void> {
  const { gatherOptions } = await import('./start-options.ts')
  const { parseNodeOptions } = await import('../../config/config.ts')
  parseNodeOptions(gatherOptions(options, adapters), adapters)
  await printLine('the options are valid')
}

async function runNode(options: StartCommandOptions, adapters: AdapterList): Promise<void> {
  outliveOutput()
  const request = stopRequest()
  // The node's code is loaded on demand, so that the client commands start faster.
  const { gatherOptions } = await import('./start-options.ts')
  const nodeOptions = gatherOptions(options, adapters)
  const { Node } = await import('../../server.ts')
  const { disablePretenuring, keepBufferHeadroom, keepHeapHeadroom, limitYoungGeneration } = await import(
    '../process/heap-headroom.ts'
  )
  const { heapLimitBytes } = await import('../../base/heap-limit.ts')
  const { returnMemoryWhenIdle } = await import('../process/return-memory.ts')
  // A signal that arrived during the imports is still pending. Node runs its handler between two immediates.
  await setImmediate().then(() => setImmediate())
  // A stop signal has arrived before the node was started, so there is nothing to close.
  if (request.isMade) return
  // This only stops its growth, so it must precede the loading of the checkpoint.
  limitYoungGeneration()
  try {
    const node = await Node.start<Record<never, never>>(
      { heapBudgetBytes: heapLimitBytes(), ...nodeOptions },
      { adapters, outlivesRemoval: true, votesIfNeeded: nodeOptions.voter === undefined },
    )
    // Pretenuring suits the objects of a checkpoint or a backlog. It is turned off only now, and only for Redis's pipelines.
    if ('redis' in node.adapterPorts) disablePretenuring()
    keepHeapHeadroom()
    keepBufferHeadroom(node.config.heapBudgetBytes)
    returnMemoryWhenIdle()
    const why = await Promise.race([node.failed, request.made, parentRequest()])
    const { logger } = nodeOptions
    if (typeof logger === 'object') logger.info('the node was asked to stop, and stops gracefully', { by: why })
    await node.stop()
  } finally {
    // The IPC channel to the parent would keep the process alive after a failed start or a fatal error.
    process.channel?.unref()
    setTimeout(() => process.exit(), END_MS).unref()
  }
}

/**
 * A parent with an IPC channel, such as `meshmq dev`, stops the node with the message `shutdown`, since Windows has no
 * signal for that. The node also stops if that parent dies.
 */
function parentRequest(): Promise<string> {
  return new Promise((resolve) => {
    process.on('message', (message) => {
      if (message === 'shutdown') resolve('its parent process')
    })
    const onGone = () => resolve('the end of its parent process')
    if (process.connected) process.once('disconnect', onGone)
    // `meshmq dev` was killed while this node started. Other parents may have disconnected to leave a daemon behind.
    else if (process.env[DEV_CHILD_VARIABLE] !== undefined) onGone()
  })
}
