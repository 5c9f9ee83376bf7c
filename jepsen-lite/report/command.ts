/** Builds the command that repeats a run. */
import type { RunSettings } from '../run/result.ts'

/** Builds a command for a POSIX shell. It names every setting, so that changed defaults do not change the run. */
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
    ['bin', bin],
    ['network', network],
  ]
  if (Object.keys(nodeOptions).length > 0) options.push(['node-options', JSON.stringify(nodeOptions)])
  return `npm run jepsen -- ${options.map(([name, value]) => `--${name} ${quoted(String(value))}`).join(' ')}`
}

function quoted(word: string): string {
  return /^[\w./,:@%+-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}
