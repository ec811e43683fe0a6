/** Reads the configuration as a node does: with the settings of all built-in plugins. */
import * as classic from '../../node/config/classic/classic-config.ts';
import * as config from '../../node/config/config.ts';
import * as sources from '../../node/config/load-config.ts';
import * as files from '../../node/config/load-files.ts';
import { pluginSettings } from '../../node/wiring/built-in-plugins.ts';

export const resolveConfig = config.resolveConfig.bind(null, pluginSettings);
export const parseClassicConfig = classic.parseClassicConfig.bind(null, pluginSettings);
export const loadConfig = sources.loadConfig.bind(null, pluginSettings);
export const loadConfigFiles = files.loadConfigFiles.bind(null, pluginSettings);
