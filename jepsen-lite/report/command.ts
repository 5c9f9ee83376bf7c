/** Builds the command that repeats a run. */
import { shellWord } from '../../node/base/shell-word.ts'
import type { RunSettings } from '../run/result.ts'
import { ownBin } from '../run/versions.ts'

/**
 * Builds a command that works in a project that has installed meshmq, and in a checkout. It names every setting, so that
 * changed defaults do not change the run. The package's own program is left out, since its path differs between machines.
 */
export function commandOf(settings: RunSettings): string {
  const { workload, nemeses, seconds, seed, nodes, concurrency, rate, sizes, bin, network, nodeOptions } = settings
  const options: [string, string | number][] = [
    ['workload', workload],
    ['nemesis', nemeses.join(',') || 'none'],
    ['seconds', seconds],
    ['seed', seed],
    ['nodes', nodes],
    ['concurrency', concurrency],
    ['rate', rate],
    ['sizes', sizes],
    ['network', network],
  ]
  if (bin !== ownBin()) options.push(['bin', bin])
  if (Object.keys(nodeOptions).length > 0) options.push(['node-options', JSON.stringify(nodeOptions)])
  return `npx meshmq chaos ${options.map(([name, value]) => `--${name} ${shellWord(String(value))}`).join(' ')}`
}
