import { getHostBuild, getNodeBinary, OLDEST_NODE_VERSION } from './release/node-builds.ts'

/** Prints the path of the oldest supported Node.js for Linux. The first run downloads it. */
process.stdout.write(`${getNodeBinary(getHostBuild(OLDEST_NODE_VERSION))}\n`)
