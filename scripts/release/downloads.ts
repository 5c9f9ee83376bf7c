/** Builds what users download: both npm packages, the Helm chart, an SBOM, and their checksums. */
import { createHash } from 'node:crypto'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { ReleaseError, run } from './programs.ts'

interface Manifest {
  readonly dependencies: Record<string, string>
  readonly devDependencies: Record<string, string>
  readonly peerDependencies: Record<string, string>
}

/** `checkout` must be installed and built. */
export function buildDownloads(checkout: string, version: string, target: string): void {
  mkdirSync(target)
  run(checkout, 'npm', 'pack', '--pack-destination', target)
  run(checkout, process.execPath, 'scripts/pack-client.js', '--to', target)
  // Helm would name the archive as npm names the package.
  run(checkout, 'tar', '-czf', path.join(target, `meshmq-chart-${version}.tgz`), '-C', 'deploy/helm', 'meshmq')
  writeFileSync(path.join(target, `meshmq-${version}.cdx.json`), `${sbomOf(checkout)}\n`)
  const checksums = readdirSync(target)
    .sort()
    .map((file) => {
      const hash = createHash('sha256').update(readFileSync(path.join(target, file)))
      return `${hash.digest('hex')}  ${file}\n`
    })
  writeFileSync(path.join(target, 'SHA256SUMS'), checksums.join(''))
}

/**
 * Lists the dependencies, and the development dependencies that are bundled into the package. It uses a manifest without
 * the others, since `npm sbom --omit=dev` also omits each dependency that a development tool shares, such as msgpackr.
 */
function sbomOf(checkout: string): string {
  // npm names the application after its folder.
  const folder = path.join(checkout, 'data/meshmq')
  mkdirSync(folder, { recursive: true })
  const manifest = JSON.parse(readFileSync(path.join(checkout, 'package.json'), 'utf8')) as Manifest
  const { devDependencies, peerDependencies: _, ...rest } = manifest
  const bundled = bundledOf(checkout)
  // The others come with the packages that depend on them.
  for (const name of bundled) if (name in devDependencies) rest.dependencies[name] = devDependencies[name]!
  writeFileSync(path.join(folder, 'package.json'), JSON.stringify(rest))
  copyFileSync(path.join(checkout, 'package-lock.json'), path.join(folder, 'package-lock.json'))
  run(folder, 'npm', 'prune', '--package-lock-only', '--ignore-scripts')
  const sbom = run(folder, 'npm', 'sbom', '--package-lock-only', '--sbom-format=cyclonedx', '--sbom-type=application')
  const { components } = JSON.parse(sbom) as { components: { name: string }[] }
  const missing = bundled
    .union(new Set(Object.keys(rest.dependencies)))
    .difference(new Set(components.map(({ name }) => name)))
  if (missing.size > 0) throw new ReleaseError(`The SBOM lacks ${[...missing].join(', ')}.`)
  return sbom
}

/** The packages that have a license notice in a bundle (scripts/bundle-notices.js), and the Lua interpreter. */
function bundledOf(checkout: string): Set<string> {
  const dist = path.join(checkout, 'dist')
  const noticed = readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js'))
    .flatMap((file) => [...readFileSync(path.join(dist, file), 'utf8').matchAll(/^---\n\n(\S+) \d/gm)])
  return new Set(['wasmoon-lua5.1', ...noticed.map(([, name]) => name!)])
}
