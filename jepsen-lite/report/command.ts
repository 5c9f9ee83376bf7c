/** Builds the command that repeats a run. */
import { shellWord } from '../../node/base/shell-word.ts'
import { ownBin } from '../own-files.ts'
import type { RunSettings } from '../run/result.ts'

/**
 * Builds a command that works in a project that has installed meshmq, and in a checkout. It names every setting, so that
 * changed defaults do not change the run. The package's own program is left out, since its path differs between machines.
 */
export function commandOf(settings: RunSettings): string {
  const { workload, nemeses, seconds, seed, nodes, concurrency, rate, sizes, bin, network, nodeOptions } = settings
  const { application, balancer, embedded, port, config } = settings
  const options: [string, string | number][] = application
    ? [...application.run.map((command): [string, string] => ['run', command]), ['check', application.check]]
    : [['workload', workload]]
  options.push(['nemesis', nemeses.join(',') || 'none'], ['seconds', seconds], ['seed', seed], ['nodes', nodes])
  if (application === undefined) options.push(['concurrency', concurrency], ['rate', rate], ['sizes', sizes])
  options.push(['network', network])
  if (port !== undefined) options.push(['port', port])
  if (bin !== ownBin()) options.push(['bin', bin])
  if (config !== undefined) options.push(['config', config])
  if (Object.keys(nodeOptions).length > 0) options.push(['node-options', JSON.stringify(nodeOptions)])
  const words = options.map(([name, value]) => `--${name} ${shellWord(String(value))}`)
  return ['npx meshmq chaos', ...(embedded ? ['--embedded'] : []), ...(balancer ? ['--balancer'] : []), ...words].join(
    ' ',
  )
}
