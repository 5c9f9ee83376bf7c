/**
 * Checks whether this machine can run nodes in namespaces, by creating one: permissions and kernel features vary too
 * much to be queried.
 */
import process from 'node:process'
import type { Impairment } from '../../nemesis.ts'
import { runTool } from './commands.ts'
import { NamespaceLinks } from './links.ts'
import { Topology } from './topology.ts'

const TOOLS = [
  ['ip', '-Version'],
  ['nft', '--version'],
  ['nsenter', '--version'],
] as const

const SAMPLES: readonly Impairment[] = [
  { type: 'blackhole' },
  { type: 'reset' },
  { type: 'rate', bytesPerSecond: 8_000 },
]

/** Why namespaces cannot be used here; undefined if they can. */
export async function namespacesUnavailable(
  platform = process.platform,
  uid = process.getuid?.(),
): Promise<string | undefined> {
  if (platform !== 'linux') return 'network namespaces need Linux'
  if (uid !== 0) return 'network namespaces need root'
  for (const tool of TOOLS) {
    const missing = await runTool(tool).then(
      () => false,
      () => true,
    )
    if (missing) return `${tool[0]} is not installed`
  }
  return tryOut()
}

async function tryOut(): Promise<string | undefined> {
  try {
    const topology = await Topology.create(['n1'])
    try {
      const links = new NamespaceLinks(topology)
      for (const sample of SAMPLES) await links.impair(links.clients, 'n1', sample)
      await links.heal()
    } finally {
      topology.remove()
    }
    return undefined
  } catch (error) {
    return `the system refused to create a namespace: ${
      String((error as Error).message)
        .trim()
        .split('\n')
        .slice(1, 2)
        .join() || error
    }`
  }
}
