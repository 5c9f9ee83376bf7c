/**
 * Writes deploy/kubernetes/meshmq.yaml, which is the Helm chart with its default values. With `--print`, prints the text
 * instead. `node scripts/install-programs.js kubernetes` installs Helm.
 */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'

const root = path.resolve(import.meta.dirname, '..')
const helm = path.join(root, 'node_modules/.cache/kubernetes-1.34/bin/helm')
const rendered = execFileSync(helm, ['template', 'meshmq', 'deploy/helm/meshmq'], { cwd: root, encoding: 'utf8' })
const text = `# A cluster of three nodes. Clients in the same namespace connect to ws://meshmq:7101, or to the port of their
# protocol on that host.
#
# scripts/generate-manifest.js generates this file from the Helm chart in deploy/helm/meshmq.

${rendered
  .replace(/^---\n/, '')
  .replace(/^# Source: .*\n/gm, '')
  .replace(/\n+---\n/g, '\n---\n')
  .trimEnd()}
`
if (process.argv.includes('--print')) process.stdout.write(text)
else writeFileSync(path.join(root, 'deploy/kubernetes/meshmq.yaml'), text)
