--
-- PostgreSQL database dump
--

\restrict IFdIJylI8PSUmfaNjnVIyrOohUbhaGlkhsJrQKpw8L4bIvCzrXgP7fwk6XqgaSY

-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: piko_merge(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.piko_merge() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog'
    AS $$
  DECLARE
    dump text := coalesce(current_setting('piko.dump', true), '');
    head bigint;
  BEGIN
    PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true);
    IF TG_LEVEL = 'STATEMENT' THEN
      UPDATE piko_head SET revision = greatest(revision, (SELECT max(revision) FROM piko_records));
      IF current_setting('piko.warned', true) IS DISTINCT FROM 'on' THEN
        RAISE WARNING 'agents and tenants that were removed after this dump may return'
          USING HINT = 'Check piko status agents and piko status tenants.';
        PERFORM set_config('piko.warned', 'on', false);
      END IF;
      RETURN NULL;
    ELSIF TG_OP = 'UPDATE' THEN
      UPDATE piko_head SET revision = revision + 1 RETURNING revision INTO NEW.revision;
    ELSIF TG_TABLE_NAME = 'piko_format' THEN
      IF EXISTS (SELECT FROM piko_format WHERE format >= NEW.format) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_head' THEN
      IF EXISTS (SELECT FROM piko_head) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_cluster' THEN
      IF EXISTS (SELECT FROM piko_cluster WHERE mark = NEW.mark) THEN
        PERFORM set_config('piko.dump', 'own', false);
        RETURN NULL;
      ELSIF EXISTS (SELECT FROM piko_cluster) THEN
        IF dump <> 'own' THEN PERFORM set_config('piko.dump', 'other', false); END IF;
        RETURN NULL;
      END IF;
      PERFORM set_config('piko.dump', 'own', false);
    ELSIF dump NOT IN ('', 'own') THEN
      RAISE 'this dump is of a cluster with another cluster.secret' USING HINT =
        'To add its rows all the same, begin the session with: SET piko.dump = own';
    ELSIF TG_TABLE_NAME = 'piko_usage' THEN
      DELETE FROM piko_usage WHERE id = NEW.id
        AND (weight, open_at_ms IS NULL, coalesce(open_at_ms, 0))
          < (NEW.weight, NEW.open_at_ms IS NULL, coalesce(NEW.open_at_ms, 0));
      IF EXISTS (SELECT FROM piko_usage WHERE id = NEW.id) THEN RETURN NULL; END IF;
    ELSE
      -- The head moves once, after the statement: an update for each row takes quadratic time.
      SELECT revision INTO head FROM piko_head FOR UPDATE;
      NEW.revision := 1 + greatest(0, head, (
        SELECT revision FROM piko_records ORDER BY revision DESC LIMIT 1));
      DELETE FROM piko_records WHERE id = NEW.id
        AND coalesce(substring(record FROM ',"counter":([0-9]+)')::numeric, 0) < coalesce(substring(NEW.record FROM ',"counter":([0-9]+)')::numeric, 0);
      IF EXISTS (SELECT FROM piko_records WHERE id = NEW.id) THEN RETURN NULL; END IF;
    END IF;
    RETURN NEW;
  END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: piko_cluster; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_cluster (
    mark text NOT NULL
);


--
-- Name: piko_format; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_format (
    format integer NOT NULL
);

ALTER TABLE ONLY public.piko_format REPLICA IDENTITY FULL;


--
-- Name: piko_head; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_head (
    revision bigint NOT NULL,
    since_ms bigint
);

ALTER TABLE ONLY public.piko_head REPLICA IDENTITY FULL;


--
-- Name: piko_records; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_records (
    id bytea NOT NULL,
    kind text NOT NULL,
    revision bigint NOT NULL,
    kept_until_ms bigint,
    record text NOT NULL
);


--
-- Name: piko_usage; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_usage (
    id text NOT NULL COLLATE pg_catalog."C",
    node_id text,
    since_ms bigint NOT NULL,
    open_at_ms bigint,
    weight numeric NOT NULL,
    bucket text NOT NULL
);


--
-- Data for Name: piko_cluster; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_cluster VALUES ('b78c6cb58bb138b4fe100139000e8222');


--
-- Data for Name: piko_format; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_format VALUES (1);


--
-- Data for Name: piko_head; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_head VALUES (44, 1798505980663);


--
-- Data for Name: piko_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_records VALUES ('\xf03fbdc15f21d44ba76aafcc21bfde02626b05d3e88152850d07f225c96124f8', 'tenant', 1, NULL, '{"kind":"tenant","key":"acme","counter":1798505981575,"nodeId":"n1","value":{"sinceMs":1798505981575,"settings":{"auth":{"hmac_secret_key":"a-key-of-the-tenant-acme-for-tests-only-01"},"domains":["acme.example.com"],"limits":{"endpoints":3,"connections":5,"requests_in_flight":7,"bytes_per_second":1000000}},"incarnation":"a9b9eb8e-fd7a-4e27-9115-35556e0f0807"}}');
INSERT INTO public.piko_records VALUES ('\x3d9cb0a300c30acc7602b3847778f4c0b978e0a3f25bbe2bec1ead85d2c700d6', 'tenant', 2, 1801097981598, '{"kind":"tenant","key":"gone","counter":1798505981598,"nodeId":"n1","keptUntilMs":1801097981598}');
INSERT INTO public.piko_records VALUES ('\x1c0d86f931ebf6f649f68d1d4cba6a71f97ecafba1566249aa714d68630d3971', 'revocation', 3, NULL, '{"kind":"revocation","key":"jti:stolen","counter":1798505981608,"nodeId":"n1","value":{"sinceMs":1798505981608}}');
INSERT INTO public.piko_records VALUES ('\x330c8d7c96221e75f6a4068547b190bddab78e7ddb99e2525a7a18c6ffe92120', 'revocation', 4, NULL, '{"kind":"revocation","key":"acme/sub:lost-device","counter":1798505991529,"nodeId":"n1","value":{"sinceMs":1798505991529}}');
INSERT INTO public.piko_records VALUES ('\xc23daf3d4a247bfaaffbc17dc0fd80b330ef0de8f9042e213fea88fea9fc97f5', 'revocation', 5, 7258118400000, '{"kind":"revocation","key":"jti:found","counter":1798505991551,"nodeId":"n1","keptUntilMs":7258118400000}');
INSERT INTO public.piko_records VALUES ('\x6b23c21abaced45e5a974bd3cec8953ecb47e080c6380512ad68e3f2e6223426', 'block', 6, 1798509581624, '{"kind":"block","key":"shop","counter":1798505981624,"nodeId":"n1","value":{"sinceMs":1798505981624,"reason":"abuse"},"expiresAtMs":1798509581624,"keptUntilMs":1798509581624}');
INSERT INTO public.piko_records VALUES ('\x1f4f6961f2846ca79a7b7ab7726143945b4bf688ae1cfcf1e910555dcfd2238a', 'block', 7, 1798509581629, '{"kind":"block","key":"blog","counter":1798505981629,"nodeId":"n1","value":{"sinceMs":1798505981629},"expiresAtMs":1798509581629,"keptUntilMs":1798509581629}');
INSERT INTO public.piko_records VALUES ('\xe6144018655a2e065431743f12bbdd5eb35bbf15d748e48ed8180e3df7039c50', 'capture', 8, 1798509881635, '{"kind":"capture","key":"wiki","counter":1798505981635,"nodeId":"n1","value":{"id":"520298ea-6fc8-437e-83d0-66110f94cf8e","sinceMs":1798505981635,"untilMs":1798506281635},"expiresAtMs":1798509881635,"keptUntilMs":1798509881635}');
INSERT INTO public.piko_records VALUES ('\xd9aac56016ad82da6cee922e2158dc387197e32751a47f07d5ba9c2050d2ab86', 'share', 9, 1830041981641, '{"kind":"share","key":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","counter":1798505981641,"nodeId":"n1","value":{"sinceMs":1798505981641,"weight":7,"priority":1},"expiresAtMs":1830041981641,"keptUntilMs":1830041981641}');
INSERT INTO public.piko_records VALUES ('\x666c38ec84b35576d177b7925448349e9af4806524d76df35fe8f342150eddcc', 'service', 10, NULL, '{"kind":"service","key":"db","counter":1798505981649,"nodeId":"n1","value":{"via":"site","target":"db.test:5432","protocol":"tcp","sinceMs":1798505981648}}');
INSERT INTO public.piko_records VALUES ('\xc66bd15d152ff6df4732db848119058ed4dc7ce1aa917f1a92ce811cfd3ef054', 'service', 11, NULL, '{"kind":"service","key":"crm","counter":1798505981665,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","serverName":"crm.internal","rootCas":"-----BEGIN CERTIFICATE-----\nMIIBjzCCATWgAwIBAgIINTeo+dgH8sswCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNjQyOGUyMCAXDTI2MTIyOTAwNTk0MFoYDzIwNTYxMjI5\nMDA1OTQwWjAgMR4wHAYDVQQDExVQZWJibGUgUm9vdCBDQSA2NDI4ZTIwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAATZWu4O7Mo1nCwP4MuVfugf2j5ehhv+RN29kfhi\nzrDUJoxYK40A3MS49XnEnvA4cB3XmyLVYk+896UlQ1kZBvIvo1cwVTAOBgNVHQ8B\nAf8EBAMCAoQwEwYDVR0lBAwwCgYIKwYBBQUHAwEwDwYDVR0TAQH/BAUwAwEB/zAd\nBgNVHQ4EFgQUB0SuGyVJ9eqGvbT/nCMov/ugq1AwCgYIKoZIzj0EAwIDSAAwRQIg\nOzQRgXhsumBJtzVPksLWO0+cbc6BRt06YGfiSsI5wDICIQCt1UMtzTc+38vNscAr\nDARvfNQH8LNLckIMW9dkRzOI3w==\n-----END CERTIFICATE-----\n","sinceMs":1798505981665}}');
INSERT INTO public.piko_records VALUES ('\x8a252a3317d9ed4f6edfab002bf937d9e53286b64198812f2d9a1169d3a4fb97', 'service', 12, NULL, '{"kind":"service","key":"printer","counter":1798505981680,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","insecureSkipVerify":true,"sinceMs":1798505981680}}');
INSERT INTO public.piko_records VALUES ('\xa43d679b2158bb2abfd539957ed5cf6cf9f87fb075aadf2f44daa48267ba8e7f', 'port', 13, NULL, '{"kind":"port","key":"25487","counter":1798505981692,"nodeId":"n1","value":{"endpointId":"ssh","tenantId":"acme","incarnation":"a9b9eb8e-fd7a-4e27-9115-35556e0f0807","networks":["192.0.2.0/24"],"isPublic":false,"untilMs":1798509581691}}');
INSERT INTO public.piko_records VALUES ('\xf9bba8e2674b354447e8103e310a48be729926b4eaa5ec4f77cf52e9162607ce', 'access-rule', 14, NULL, '{"kind":"access-rule","key":"docs","counter":1798505981704,"nodeId":"n1","value":{"endpoint":"www","tenant":"","settings":{"path":"/docs","networks":["192.0.2.0/24"],"rate":"10/s","allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\x237971de343e39c4d06e1bd9b992d412ec2a9bbc8ab67b5a3971291949e4dae5', 'access-rule', 15, NULL, '{"kind":"access-rule","key":"pumps","counter":1798505981719,"nodeId":"n1","value":{"endpoint":"pump-*","tenant":"","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xb7a3821145e707373d14d47ba1613a74191ec07f4464dd366e191475405becbf', 'access-rule', 16, NULL, '{"kind":"access-rule","key":"crm","counter":1798505981727,"nodeId":"n1","value":{"endpoint":"crm","tenant":"","settings":{"allow":["forward"],"forward_url":"http://127.0.0.1:9/auth","forward_headers":["Authorization"]}}}');
INSERT INTO public.piko_records VALUES ('\x37bf1815b38be376962f6575ab77d0c35c63d917f5a0721bd23a882911134200', 'access-rule', 17, NULL, '{"kind":"access-rule","key":"ops","counter":1798505981733,"nodeId":"n1","value":{"endpoint":"ops","tenant":"acme","settings":{"allow":["token"],"claims":{"realm_access/roles":["ops"],"email":["*@example.com"]}}}}');
INSERT INTO public.piko_records VALUES ('\xaed8e95ec99a379321532c49a8d1447bc21fe5d12f1902f6014a56ad65db81fe', 'agent-signing-key', 18, NULL, '{"kind":"agent-signing-key","key":"90a7db51d71c6ebb","counter":1798505981742,"nodeId":"n1","value":{"secret":"SxgIX8ds9byZt2vGrGSSRNOw_oZUpodT3QP_U_DUJTs","createdAtMs":1798505981742}}');
INSERT INTO public.piko_records VALUES ('\xb54e1ff7f33a09b9dcb789a2c7e580d3de0e27d41f70c83e5e3efdb87b40a6b8', 'join-key', 19, 1799197181741, '{"kind":"join-key","key":"f5f62a1da3486085","counter":1798505981744,"nodeId":"n1","value":{"hash":"f5f62a1da3486085588f3ab3c97eccbe50563fb1666549c40e855ac996daad4f","names":"pump-*","listen":["{name}","{name}--*"],"shared":["pumps"],"reenroll":"approve","uses":10,"tenantId":"","labels":{"site":"north"},"needsApproval":true,"createdAtMs":1798505981741,"endsAtMs":1798592381741},"expiresAtMs":1799197181741,"keptUntilMs":1799197181741}');
INSERT INTO public.piko_records VALUES ('\x8cd41cf6f692e0fb12f0c34223127f1fc4b5edac096273dc2cbb97b8dcb9fb24', 'join-key', 20, 1799197181748, '{"kind":"join-key","key":"dea9399742a90f26","counter":1798505981748,"nodeId":"n1","value":{"hash":"dea9399742a90f26fea30980f97bba465ad52a375f9ae7289e88b09b890badbf","names":"till-1","listen":["{name}","{name}-*"],"shared":[],"reenroll":"never","uses":1,"tenantId":"acme","labels":{},"needsApproval":true,"tenantIncarnation":"a9b9eb8e-fd7a-4e27-9115-35556e0f0807","createdAtMs":1798505981748,"endsAtMs":1798592381748},"expiresAtMs":1799197181748,"keptUntilMs":1799197181748}');
INSERT INTO public.piko_records VALUES ('\xa7d5e5b6189e15a7bd214ef7ecd4a575d20f73d949f232ce50fbb4658b9be8a3', 'agent', 21, NULL, '{"kind":"agent","key":"acme/till-1","counter":1798505982024,"nodeId":"n1","value":{"publicKey":"uIKe5hRLxLYjPtz2oEuAv2jupmuIrc5u4-ni43XZlQ8","state":"pending","labels":{},"listen":["till-1","till-1-*"],"joinKeyId":"dea9399742a90f26","enrolledAtMs":1798505982019,"tenantIncarnation":"a9b9eb8e-fd7a-4e27-9115-35556e0f0807","waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\xe6d179cc0849602e010d5cb8ac22bf413eb08e581e80e9d56679cc1d057c26ef', 'agent', 22, NULL, '{"kind":"agent","key":"pump-5","counter":1798505983522,"nodeId":"n1","value":{"publicKey":"cFpGKakoGQiL44SvwDTcnLzPamWkD7T3AulZn86AIqA","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyId":"f5f62a1da3486085","enrolledAtMs":1798505983517,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x688def6e2f97ee6920b746916a0e75ce3ed770828eb0b04f494f34bed4a5198d', 'agent', 23, NULL, '{"kind":"agent","key":"pump-3","counter":1798505982811,"nodeId":"n1","value":{"publicKey":"3OCWye48Y1TMfZWgePrbnNUyu3vocBHPvFZNPRhA0WE","state":"removed","labels":{"site":"north"},"listen":["pump-3","pump-3--*","pumps"],"shared":["pumps"],"joinKeyId":"f5f62a1da3486085","enrolledAtMs":1798505982777,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x12b0b27e64a4484ad748ff9754d38da4e155c0b5ae588117e18706095bc609b8', 'agent', 24, 1801097983565, '{"kind":"agent","key":"pump-4","counter":1798505984178,"nodeId":"n1","keptUntilMs":1801097983565}');
INSERT INTO public.piko_records VALUES ('\xc5408102b41ff15ad141514f71baccdafd8b8108f389509d9b13703d608b7f66', 'agent', 25, NULL, '{"kind":"agent","key":"pump-6","counter":1798505983805,"nodeId":"n1","value":{"publicKey":"V6wca-HsPRhJdO6RlgYCIz85oTsmTJUQJYg9gCJw67Y","state":"approved","labels":{"site":"north"},"listen":["pump-6","pump-6--*","pumps"],"shared":["pumps"],"joinKeyId":"f5f62a1da3486085","enrolledAtMs":1798505983796}}');
INSERT INTO public.piko_records VALUES ('\x2171baf6bf4ddbefe2450b00f07d2abbcee12fc05bfb8768462b3a9a14890438', 'agent', 26, NULL, '{"kind":"agent","key":"pump-1","counter":1798505986014,"nodeId":"n1","value":{"publicKey":"Oiv3MUAlvfIwIqd5fcK2CQQm6_PW58HzuS8DKIqbGEg","state":"approved","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyId":"f5f62a1da3486085","enrolledAtMs":1798505986008}}');
INSERT INTO public.piko_records VALUES ('\xf3cc15bc44bf48793822ef3ba0f840f005c2208428fb446187387b3730bddd75', 'agent', 27, NULL, '{"kind":"agent","key":"pump-2","counter":1798505982380,"nodeId":"n1","value":{"publicKey":"sKJ1ZQHHPz9A1rNYuCRwQZNCVXMJU-qZB3MKTk6Zw_o","state":"approved","labels":{"site":"north"},"listen":["pump-2","pump-2--*","pumps"],"shared":["pumps"],"joinKeyId":"f5f62a1da3486085","enrolledAtMs":1798505982374}}');
INSERT INTO public.piko_records VALUES ('\xaedc48e3417a3f517bb30f2a5879cc821d0fa913fb4c1670be6359032bfb8d8e', 'cleared-agent', 28, 1798678781741, '{"kind":"cleared-agent","key":"pump-4 1798505983142 bdHfhozoEcS-mDwW5Kn-CJglIrbhoUea12Db977VUXg","counter":1798505983561,"nodeId":"n1","value":{"joinKeyId":"f5f62a1da3486085"},"expiresAtMs":1798678781741,"keptUntilMs":1798678781741}');
INSERT INTO public.piko_records VALUES ('\x71fe08900a802e6b57bdb0d5ddedaf30bd34add6ce8577c0981ddcd70bf5d82d', 'acme-account', 29, NULL, '{"kind":"acme-account","key":"2261c1fe89d1ea2e5fb9b94469d805bf6c3824f627c94b0812b559e107de3352","counter":1798505985463,"nodeId":"n1","value":{"key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgqnD8qBPxM1D6/ZaB\nxDY0ZYxdXrF0HzJa2hF2qwXgTHihRANCAASUEY2wmBPTb2cz3u3AWliDiX7NM838\n7NAH6EKTDOy7twWp7quIuif8r6a0BapvknhHFl12bV8eZrtlHOop/Y2A\n-----END PRIVATE KEY-----\n","url":"https://127.0.0.1:40551/my-account/1ece8c6f443f4319","replacedMs":1798505985463}}');
INSERT INTO public.piko_records VALUES ('\xf95edd472bfc855a791887ff8533797a7ba46fbf677f63092467c7c97e3756d0', 'acme-request', 30, 1798592385528, '{"kind":"acme-request","key":"pump-6.piko.test","counter":1798505985528,"nodeId":"n1","value":{"id":"5c001599-56ec-46e6-8cbc-0fd5cba57a72","certificate":"pump-6.piko.test 0"},"expiresAtMs":1798592385528,"keptUntilMs":1798592385528}');
INSERT INTO public.piko_records VALUES ('\x5fec715105aabe6451c2328c211d7a569be3081cdb3620e7dee98d67668acb30', 'acme-request', 31, 1798592388814, '{"kind":"acme-request","key":"pump-1.piko.test","counter":1798505988814,"nodeId":"n1","value":{"id":"3bf6dcbe-3563-45cd-8dd4-ba5f31920c69","certificate":"pump-1.piko.test 1798505988710"},"expiresAtMs":1798592388814,"keptUntilMs":1798592388814}');
INSERT INTO public.piko_records VALUES ('\x2c002f33a12dd7ad461f69c4ea98caa26afcf18ca2c54fff9a274c950a7c4443', 'acme-progress', 32, 1799110785237, '{"kind":"acme-progress","key":"pump-6.piko.test","counter":1798505985763,"nodeId":"n1","value":{"directory":"https://127.0.0.1:40551/dir","replacesMs":0,"admittedMs":1798505985237,"tenantId":"","failures":2,"challenge":"tls-alpn-01","settings":"86e4026ec8f1ddf99cc79d96f93880796ba46c661feb705a0e7303161daf03d1","error":"the authority responded with 429: rateLimited: too many","retryMs":1798592385763,"failedValidations":1,"requestId":"5c001599-56ec-46e6-8cbc-0fd5cba57a72","isLimited":true},"expiresAtMs":1799110785237,"keptUntilMs":1799110785237}');
INSERT INTO public.piko_records VALUES ('\xd1ee7989d5e3024ecf4973456bf0a7e18cf87abd1cb97fc030b63b2c74d19ce4', 'acme-progress', 33, 4952105988000, '{"kind":"acme-progress","key":"pump-1.piko.test","counter":1798505990016,"nodeId":"n1","value":{"directory":"https://127.0.0.1:40551/dir","admittedMs":1798505988713,"tenantId":"","challenge":"tls-alpn-01","replacesMs":4952105988000,"failures":0,"urgentRenewals":1,"askMs":1798527590015,"renewMs":1798585017142,"urgentMs":1798585186056,"explanationUrl":"https://ca.test/incident"},"expiresAtMs":4952105988000,"keptUntilMs":4952105988000}');
INSERT INTO public.piko_records VALUES ('\xe5d18f9d2277cc1b6e4c0fc031c9123b1b8d8a3e04986320f8e0c2ee7d8b7962', 'acme-progress', 34, 1799110792517, '{"kind":"acme-progress","key":"pump-2.piko.test","counter":1798505992623,"nodeId":"n1","value":{"directory":"https://127.0.0.1:40551/dir","replacesMs":0,"admittedMs":1798505992517,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"86e4026ec8f1ddf99cc79d96f93880796ba46c661feb705a0e7303161daf03d1","orderUrl":"https://127.0.0.1:40551/my-order/BlEjg02hc4rksoClnVCeYkIZDNvNNdlMj5cI5NstSjI","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgOZJjC3Q08jhcfwgM\nycN7QS3zbw9oM2GZFHLqYfIQR0+hRANCAARoCTh7Xxs+9BctJUsnDjUlnDdFKQv9\n5hc/IBcEmwB2IGitTMLOvIpDgi5wWzM2/pgSljVLcuS7mADFrEhyvquk\n-----END PRIVATE KEY-----\n","orderAccount":"56b4d07c8922fe91b929e4f1e6566f3bbec2f2f8220ced7dbfd56e57275f514d","orderedMs":1798505992623},"expiresAtMs":1799110792517,"keptUntilMs":1799110792517}');
INSERT INTO public.piko_records VALUES ('\x235937f27db54d78a6b6455738141415562156f3a229be420cb2b3600aae2170', 'enrollment-ledger', 35, 1798509586008, '{"kind":"enrollment-ledger","key":"last","counter":1798505986009,"nodeId":"n1","value":{"nodeId":"n1","entries":[{"key":"pump-1","agent":{"publicKey":"Oiv3MUAlvfIwIqd5fcK2CQQm6_PW58HzuS8DKIqbGEg","state":"pending","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyId":"f5f62a1da3486085","enrolledAtMs":1798505986008,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}},"address":"127.0.0.1"}]},"expiresAtMs":1798509586008,"keptUntilMs":1798509586008}');
INSERT INTO public.piko_records VALUES ('\x56443a65211ecff8be61c4c05712cdf10b1762696e84a15f0fab877bf728dc81', 'agent-change', 36, NULL, '{"kind":"agent-change","key":"pump-1","counter":1798505986051,"nodeId":"n1","value":{"labels":{"site":"south"},"listen":["pump-1","pump-1--*","pumps"],"enrolledAtMs":1798505986008}}');
INSERT INTO public.piko_records VALUES ('\x3b463d5385f6b93467e15d9e7d9c2cb8b2ba80d10afbc4b9ddc8f806fb742c59', 'acme-revocation', 37, 4952105987000, '{"kind":"acme-revocation","key":"pump-1.piko.test 1798505988710","counter":1798505988812,"nodeId":"n1","value":{"revokedMs":1798505988812},"expiresAtMs":4952105987000,"keptUntilMs":4952105987000}');
INSERT INTO public.piko_records VALUES ('\x69078d3f15fbb97e204bef51c9737f5001d866d25dd1b220892b2b8f8957df96', 'acme-certificate', 38, 4952105988000, '{"kind":"acme-certificate","key":"pump-1.piko.test","counter":1798505989960,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBljCCATygAwIBAgIICZ2ttq0YS/8wCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSAxYjJlOTMwIBcNMjYxMjI5MDA1OTQ5WhgP\nMjEyNjEyMDUwMDU5NDhaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAQpFF5V\nLOegb77OIfgsPQOYybU9uuUv5XRaQyQyLjkHnIpdFpPjbfnrwYx+1yKcyAMacRqw\nWXgVvKVb5JycEXNro3YwdDAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBRanGjqiDlmRT9tlEIZhUNW\ngdG3ZDAeBgNVHREBAf8EFDASghBwdW1wLTEucGlrby50ZXN0MAoGCCqGSM49BAMC\nA0gAMEUCIEWeL7qlHLskpGz02LAjxPA5lE1lp9Vws+4she/MaLh/AiEAijoD3Xas\ntvBoMi5ephzuiQp2pUxm1q1DKWMFa2Uq0M8=\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBuDCCAV6gAwIBAgIIcKpygT8BVyowCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNjQyOGUyMCAXDTI2MTIyOTAwNTk0MFoYDzIwNTYxMjI5\nMDA1OTQwWjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDFiMmU5\nMzBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABBBD4N48e0C9tFGFd1FEJQKjXiqW\nokFSWkWeY2rDDSUb9FRC0vToEkGwoDYSYCDEky7c1XcgyuOYamy/iUZKH8+jeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBRanGjqiDlmRT9tlEIZhUNWgdG3ZDAfBgNVHSMEGDAW\ngBQHRK4bJUn16oa9tP+cIyi/+6CrUDAKBggqhkjOPQQDAgNIADBFAiBULe/sX7K1\nD63DrIY53eotoCzmQkpC9KwuQcddNWl/XgIhAOTJqj5y1l4NAJ5dXhbMAB2szHc1\noW9E1vo5Tq1AIew8\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg5q1GsS82Sm83mSs1\naEMcbeo1/sAWWO6HlQuQBQ6fzquhRANCAAQpFF5VLOegb77OIfgsPQOYybU9uuUv\n5XRaQyQyLjkHnIpdFpPjbfnrwYx+1yKcyAMacRqwWXgVvKVb5JycEXNr\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:40551/dir","notBeforeMs":1798505989000,"notAfterMs":4952105988000,"receivedMs":1798505989960,"earlierMs":[1798505988710]},"expiresAtMs":4952105988000,"keptUntilMs":4952105988000}');
INSERT INTO public.piko_records VALUES ('\x9e88bf131516b0e1e3ae12d84f8dc5434ce560c899a2d58d37afaf9c5fb8580f', 'agent-sighting', 39, NULL, '{"kind":"agent-sighting","key":"pump-6","counter":1798505990132,"nodeId":"n1","value":{"atMs":1798505985787,"version":"0.4.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-6"]}}');
INSERT INTO public.piko_records VALUES ('\x5d8c8d924306cbcd9a41b299099abb8b7e5587a19d438013acd67db86b8563df', 'agent-sighting', 40, NULL, '{"kind":"agent-sighting","key":"pump-1","counter":1798505990133,"nodeId":"n1","value":{"atMs":1798505990126,"version":"0.4.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-1"]}}');
INSERT INTO public.piko_records VALUES ('\xc75f6565102fc0054ec416ebc3fd286a7a71f168d66cad96edf92b6977d4f968', 'acme-challenge', 41, 1798506592648, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-2.piko.test","counter":1798505992648,"nodeId":"n1","value":{"name":"pump-2.piko.test","keyAuthorization":"ASGRuDcKQWKVulU1z1k4z2R1q_WISwXlNX_y1ImcAKc.wbeboq8afmMnV45FSvEyiFQ5sqwyaDXlujROqp9WmuI"},"expiresAtMs":1798506592648,"keptUntilMs":1798506592648}');
INSERT INTO public.piko_records VALUES ('\x7b249589a56344b8b3255ead2c8af4d96ad0e912772c9e81ae68b30035603030', 'acme-challenge', 42, 1798506589051, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-1.piko.test","counter":1798505989351,"nodeId":"n1","value":{"name":"pump-1.piko.test","keyAuthorization":"ja6eptNoUVcgJVfxGyF-FyB2bkbS8lAYMqRyK-hkH4o.wbeboq8afmMnV45FSvEyiFQ5sqwyaDXlujROqp9WmuI"},"expiresAtMs":1798505989351,"keptUntilMs":1798506589051}');
INSERT INTO public.piko_records VALUES ('\xb6eb8fe9c4bb69bdf5b6f55ad218b3310f9cb1c64be785cd486a286ae8777137', 'agent-candidate', 43, 1798506891786, '{"kind":"agent-candidate","key":"pump-5","counter":1798505991787,"nodeId":"n1","value":{"agent":{"publicKey":"757X99ndddNpYn4PteMo-lvjMa9kVyWlUXIoLyTJeW0","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyId":"f5f62a1da3486085","enrolledAtMs":1798505983517,"waiting":{"cause":"reimaged","address":"127.0.0.1","platform":"linux-x64"}},"replaces":"cFpGKakoGQiL44SvwDTcnLzPamWkD7T3AulZn86AIqA","presented":"f5f62a1da3486085"},"expiresAtMs":1798506891786,"keptUntilMs":1798506891786}');
INSERT INTO public.piko_records VALUES ('\x8b00eccad939bfa6ea76b7167ecb66ff57b316ff96c9f11ced64b6204112bf8a', 'lease', 44, 1798592402515, '{"kind":"lease","key":"acme","counter":1798505992515,"nodeId":"n1","value":{"holder":"n1","untilMs":1798506002515},"expiresAtMs":1798592402515,"keptUntilMs":1798592402515}');


--
-- Data for Name: piko_usage; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_usage VALUES ('2026-12-29T00.2298b5d5f1d68c99', 'n2', 1798505981071, NULL, 0, '{"sinceMs":1798505981071,"tenants":[],"nodeId":"n2"}');
INSERT INTO public.piko_usage VALUES ('2026-12-29T00.489222b56264480f', 'n1', 1798505980672, NULL, 3878, '{"sinceMs":1798505980672,"tenants":[["",[0,0,0,0,0],[["pump-6",[0,0,0,0,808]],["pump-1",[3,258,15,40,2754]]]]],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-29T00.e658508583d19042', 'n1', 1798505991455, 1798505991503, 0, '{"sinceMs":1798505991455,"tenants":[],"openAtMs":1798505991503,"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-29T00.fad48c297f9bf8c8', 'n1', 1798505993731, NULL, 0, '{"sinceMs":1798505993731,"tenants":[],"nodeId":"n1"}');


--
-- Name: piko_cluster piko_cluster_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_cluster
    ADD CONSTRAINT piko_cluster_pkey PRIMARY KEY (mark);


--
-- Name: piko_records piko_records_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_pkey PRIMARY KEY (id);


--
-- Name: piko_records piko_records_revision_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_revision_key UNIQUE (revision);


--
-- Name: piko_usage piko_usage_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_usage
    ADD CONSTRAINT piko_usage_pkey PRIMARY KEY (id);


--
-- Name: piko_format_one_row; Type: INDEX; Schema: public; Owner: -
--

CREATE UNIQUE INDEX piko_format_one_row ON public.piko_format USING btree ((true));


--
-- Name: piko_head_one_row; Type: INDEX; Schema: public; Owner: -
--

CREATE UNIQUE INDEX piko_head_one_row ON public.piko_head USING btree ((true));


--
-- Name: piko_records piko_edit; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_edit BEFORE UPDATE ON public.piko_records FOR EACH ROW WHEN (((new.revision = old.revision) AND (new.record <> old.record))) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_cluster piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_cluster FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_format piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_format FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_head piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_head FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_records piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_records FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_usage piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_usage FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_records piko_restored; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restored AFTER INSERT ON public.piko_records FOR EACH STATEMENT WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- PostgreSQL database dump complete
--

\unrestrict IFdIJylI8PSUmfaNjnVIyrOohUbhaGlkhsJrQKpw8L4bIvCzrXgP7fwk6XqgaSY

