/** Suggests the intended option for an unknown name: a CLI flag's name, another spelling, or a typo. */

/** Maps names that users may write for a node option, from CLI flags or other products, to the option's real name. */
const otherNames: Readonly<Record<string, string>> = {
  name: 'id',
  nodeid: 'id',
  host: 'listen',
  port: 'listen',
  address: 'listen',
  data: 'dataDir',
  datadirectory: 'dataDir',
  members: 'cluster',
  peers: 'cluster',
  nodes: 'cluster',
  loglevel: 'logger',
  log: 'logger',
}

export function describeUnknownOption(given: string, known: readonly string[]): string {
  const meant = findMeant(given, known)
  return `${given}: there is no such option${meant === undefined ? '' : `; did you mean '${meant}'?`}`
}

function findMeant(given: string, known: readonly string[]): string | undefined {
  const plain = plainName(given)
  if (Object.hasOwn(otherNames, plain)) return otherNames[plain]
  // Allow only one typo in a name under five characters. With two, unrelated options would match.
  const most = plain.length < 5 ? 1 : 2
  const ranked = known
    .map((name) => ({ name, distance: distance(plain, plainName(name)) }))
    .sort((a, b) => a.distance - b.distance)
  return ranked[0] !== undefined && ranked[0].distance <= most ? ranked[0].name : undefined
}

function plainName(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9]/g, '')
}

/** The Levenshtein distance. */
function distance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, i) => i)
  for (let i = 1; i <= from.length; i++) {
    const next = [i]
    for (let j = 1; j <= to.length; j++) {
      const changed = row[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1)
      next.push(Math.min(changed, row[j]! + 1, next[j - 1]! + 1))
    }
    row = next
  }
  return row[to.length]!
}
