/** Builds what users download: both npm packages, the Helm chart, an SBOM, and their checksums. */
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { run } from './programs.ts'

interface Manifest {
  readonly dependencies: Record<string, string>
  readonly devDependencies: Record<string, string>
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

/** Some development dependencies are bundled into the package. Users run them, so the SBOM lists them as dependencies. */
function sbomOf(checkout: string): string {
  const file = path.join(checkout, 'package.json')
  const original = readFileSync(file, 'utf8')
  const manifest = JSON.parse(original) as Manifest
  for (const name of bundledOf(checkout, Object.keys(manifest.devDependencies))) {
    manifest.dependencies[name] = manifest.devDependencies[name]!
    delete manifest.devDependencies[name]
  }
  writeFileSync(file, JSON.stringify(manifest))
  try {
    return run(checkout, 'npm', 'sbom', '--sbom-format=cyclonedx', '--sbom-type=application', '--omit=dev')
  } finally {
    writeFileSync(file, original)
  }
}

/** The packages that have a license notice in a bundle (scripts/bundle-notices.js), and the Lua interpreter. */
function bundledOf(checkout: string, names: readonly string[]): string[] {
  const dist = path.join(checkout, 'dist')
  const noticed = readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js'))
    .flatMap((file) => [...readFileSync(path.join(dist, file), 'utf8').matchAll(/^---\n\n(\S+) \d/gm)])
  return names.filter((name) => name === 'wasmoon-lua5.1' || noticed.some(([, each]) => each === name))
}
