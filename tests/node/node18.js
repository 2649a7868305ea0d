// Adds the global that the libraries expect and Debian 12's Node.js 18 lacks. Each script imports this first.
import { webcrypto } from "node:crypto";

globalThis.crypto ??= webcrypto;
