/** A setup file for the tests of `npm test`, which must also pass on a machine that allows no port and no child process. */
import childProcess, { ChildProcess } from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'
import { Server } from 'node:net'

function refuse(): never {
  throw new Error('This test needs a port or a child process, so its file must begin with "// @needs processes".')
}

Server.prototype.listen = refuse
Object.assign(ChildProcess.prototype, { spawn: refuse })
Object.assign(childProcess, { spawnSync: refuse, execSync: refuse, execFileSync: refuse })
syncBuiltinESMExports()
