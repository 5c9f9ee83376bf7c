/** After the import of this file, Node can load TypeScript files (typescript-hooks.js). */
import { registerHooks } from 'node:module'
// The sources import a generated module.
import './lua/generate.js'
import { load, resolve } from './typescript-hooks.js'

registerHooks({ load, resolve })
