/**
 * Simulated data directories of old machine versions, for tests of their migrations. Release 0.7.0 wrote them while it
 * was held back, since this build serves under no such version. Each has the stream `s` of `Cluster.start`.
 *
 * | Name                         | Version | Contents                                                                    |
 * |------------------------------|---------|-----------------------------------------------------------------------------|
 * | `compacted-1`, `compacted-3` | 5       | the compacted topic `c`, with nine messages, in a checkpoint                 |
 * | `offloaded-1`, `offloaded-3` | 6       | evicted segments of `s`, and their objects in a folder without a claim       |
 * | `redriven-parent`            | 6       | a flow's parent that was redriven to `parents` without its rejected child    |
 */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { Cluster } from './cluster.ts'

type Files = Record<string, string>

interface Stored {
  readonly nowMs: number
  readonly nodes: readonly { files: Files; store: Files; incarnations: number }[]
  readonly objects: Files
}

function decode(files: Files): Map<string, Uint8Array> {
  return new Map(Object.entries(files).map(([name, text]) => [name, new Uint8Array(Buffer.from(text, 'base64'))]))
}

/** The nodes are not started. */
export async function oldCluster(name: string): Promise<{ cluster: Cluster; objects: Map<string, Uint8Array> }> {
  const packed = readFileSync(new URL(`directories/${name}.json.gz`, import.meta.url))
  const { nowMs, nodes, objects } = JSON.parse(gunzipSync(packed).toString()) as Stored
  const cluster = new Cluster({ nodes: nodes.length })
  for (const [i, { files, store, incarnations }] of nodes.entries())
    cluster.nodes[i]!.disk.load({ files: decode(files), store: decode(store), incarnations })
  await cluster.pass(nowMs)
  return { cluster, objects: decode(objects) }
}
