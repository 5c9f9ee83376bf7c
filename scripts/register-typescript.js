/** After the import of this file, Node can load TypeScript files (typescript-hooks.js). */
import { register } from 'node:module'
// The sources import a generated module.
import './lua/generate.js'

register('./typescript-hooks.js', import.meta.url)
