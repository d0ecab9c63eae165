--
-- PostgreSQL database dump
--

\restrict EpOfiC2HOXLnqiP7cExbiWhq3wwPpeEgmx4gxqBZuedkpg2ro2SfJ5RcAAlcnXP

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
          USING HINT = 'Check piko device list and piko tenant list.';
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

INSERT INTO public.piko_head VALUES (56, 1798731269722);


--
-- Data for Name: piko_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_records VALUES ('\xf03fbdc15f21d44ba76aafcc21bfde02626b05d3e88152850d07f225c96124f8', 'tenant', 1, NULL, '{"kind":"tenant","key":"acme","counter":1798731271842,"nodeId":"n1","value":{"sinceMs":1798731271842,"settings":{"auth":{"hmac_secret_key":"a-key-of-the-tenant-acme-for-tests-only-01"},"domains":["acme.example.com"],"limits":{"endpoints":3,"connections":5,"requests_in_flight":7,"bytes_per_second":1000000}},"incarnation":"900c5ef8-ed80-40ff-a9f4-8c384eb7cfd0"}}');
INSERT INTO public.piko_records VALUES ('\x3d9cb0a300c30acc7602b3847778f4c0b978e0a3f25bbe2bec1ead85d2c700d6', 'tenant', 2, 1801323271898, '{"kind":"tenant","key":"gone","counter":1798731271898,"nodeId":"n1","keptUntilMs":1801323271898}');
INSERT INTO public.piko_records VALUES ('\x1c0d86f931ebf6f649f68d1d4cba6a71f97ecafba1566249aa714d68630d3971', 'revocation', 3, NULL, '{"kind":"revocation","key":"jti:stolen","counter":1798731271917,"nodeId":"n1","value":{"sinceMs":1798731271917}}');
INSERT INTO public.piko_records VALUES ('\x330c8d7c96221e75f6a4068547b190bddab78e7ddb99e2525a7a18c6ffe92120', 'revocation', 4, NULL, '{"kind":"revocation","key":"acme/sub:lost-device","counter":1798731291020,"nodeId":"n1","value":{"sinceMs":1798731291019}}');
INSERT INTO public.piko_records VALUES ('\xc23daf3d4a247bfaaffbc17dc0fd80b330ef0de8f9042e213fea88fea9fc97f5', 'revocation', 5, 7258118400000, '{"kind":"revocation","key":"jti:found","counter":1798731291054,"nodeId":"n1","keptUntilMs":7258118400000}');
INSERT INTO public.piko_records VALUES ('\x6b23c21abaced45e5a974bd3cec8953ecb47e080c6380512ad68e3f2e6223426', 'block', 6, 1798734871967, '{"kind":"block","key":"shop","counter":1798731271967,"nodeId":"n1","value":{"sinceMs":1798731271967,"reason":"abuse"},"expiresAtMs":1798734871967,"keptUntilMs":1798734871967}');
INSERT INTO public.piko_records VALUES ('\x1f4f6961f2846ca79a7b7ab7726143945b4bf688ae1cfcf1e910555dcfd2238a', 'block', 7, 1798734871990, '{"kind":"block","key":"blog","counter":1798731271990,"nodeId":"n1","value":{"sinceMs":1798731271990},"expiresAtMs":1798734871990,"keptUntilMs":1798734871990}');
INSERT INTO public.piko_records VALUES ('\xe6144018655a2e065431743f12bbdd5eb35bbf15d748e48ed8180e3df7039c50', 'capture', 8, 1798735172004, '{"kind":"capture","key":"wiki","counter":1798731272004,"nodeId":"n1","value":{"id":"bf621cf6-76d0-41d4-a2be-b17ec6ec3a0a","sinceMs":1798731272004,"untilMs":1798731572004},"expiresAtMs":1798735172004,"keptUntilMs":1798735172004}');
INSERT INTO public.piko_records VALUES ('\xd9aac56016ad82da6cee922e2158dc387197e32751a47f07d5ba9c2050d2ab86', 'share', 9, 1830267272029, '{"kind":"share","key":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","counter":1798731272034,"nodeId":"n1","value":{"sinceMs":1798731272029,"weight":7,"priority":1},"expiresAtMs":1830267272029,"keptUntilMs":1830267272029}');
INSERT INTO public.piko_records VALUES ('\x666c38ec84b35576d177b7925448349e9af4806524d76df35fe8f342150eddcc', 'service', 10, NULL, '{"kind":"service","key":"db","counter":1798731272059,"nodeId":"n1","value":{"via":"site","target":"db.test:5432","protocol":"tcp","sinceMs":1798731272056}}');
INSERT INTO public.piko_records VALUES ('\xc66bd15d152ff6df4732db848119058ed4dc7ce1aa917f1a92ce811cfd3ef054', 'service', 11, NULL, '{"kind":"service","key":"crm","counter":1798731272094,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","serverName":"crm.internal","rootCas":"-----BEGIN CERTIFICATE-----\nMIIBjzCCATWgAwIBAgIIIngN/qUuaEswCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNjdjMzUwMCAXDTI2MTIzMTE1MzQyOFoYDzIwNTYxMjMx\nMTUzNDI4WjAgMR4wHAYDVQQDExVQZWJibGUgUm9vdCBDQSA2N2MzNTAwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAARAkOm63aCzsnfyjyam8qq9YNqmqxAS3rFUoY6W\nqhvh0chqCGoZnBJN4NsGAzsnbdt51dReliYLDgUsvzZB9Hxao1cwVTAOBgNVHQ8B\nAf8EBAMCAoQwEwYDVR0lBAwwCgYIKwYBBQUHAwEwDwYDVR0TAQH/BAUwAwEB/zAd\nBgNVHQ4EFgQUJpuAlt1mz7Xr8OEJMqLRI6J9cwMwCgYIKoZIzj0EAwIDSAAwRQIh\nAI0cEz+9YuzO7GZpt7T0/9vXKDKEvmXll0uHztsUfffSAiB1NXhSZ6aKsp7M7gFM\npX7Dz1SAjhTf5JIVUxMLwvZHSw==\n-----END CERTIFICATE-----\n","sinceMs":1798731272089}}');
INSERT INTO public.piko_records VALUES ('\x8a252a3317d9ed4f6edfab002bf937d9e53286b64198812f2d9a1169d3a4fb97', 'service', 12, NULL, '{"kind":"service","key":"printer","counter":1798731272115,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","insecureSkipVerify":true,"sinceMs":1798731272115}}');
INSERT INTO public.piko_records VALUES ('\xe805efcc04c24af7dd18123445c1f2723d64620b5a98d69acdc9451f5a5cba1c', 'port', 13, NULL, '{"kind":"port","key":"15949","counter":1798731272154,"nodeId":"n1","value":{"endpointId":"ssh","tenantId":"acme","incarnation":"900c5ef8-ed80-40ff-a9f4-8c384eb7cfd0","networks":["192.0.2.0/24"],"isPublic":false,"untilMs":1798734872152}}');
INSERT INTO public.piko_records VALUES ('\xf9bba8e2674b354447e8103e310a48be729926b4eaa5ec4f77cf52e9162607ce', 'access-rule', 14, NULL, '{"kind":"access-rule","key":"docs","counter":1798731272210,"nodeId":"n1","value":{"endpoint":"www","tenant":"","settings":{"path":"/docs","networks":["192.0.2.0/24"],"rate":"10/s","allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\x237971de343e39c4d06e1bd9b992d412ec2a9bbc8ab67b5a3971291949e4dae5', 'access-rule', 15, NULL, '{"kind":"access-rule","key":"pumps","counter":1798731272230,"nodeId":"n1","value":{"endpoint":"pump-*","tenant":"","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xb7a3821145e707373d14d47ba1613a74191ec07f4464dd366e191475405becbf', 'access-rule', 16, NULL, '{"kind":"access-rule","key":"crm","counter":1798731272253,"nodeId":"n1","value":{"endpoint":"crm","tenant":"","settings":{"allow":["forward"],"forward_url":"http://127.0.0.1:9/auth","forward_headers":["Authorization"]}}}');
INSERT INTO public.piko_records VALUES ('\x37bf1815b38be376962f6575ab77d0c35c63d917f5a0721bd23a882911134200', 'access-rule', 17, NULL, '{"kind":"access-rule","key":"ops","counter":1798731272330,"nodeId":"n1","value":{"endpoint":"ops","tenant":"acme","settings":{"allow":["token"],"claims":{"realm_access/roles":["ops"],"email":["*@example.com"]}}}}');
INSERT INTO public.piko_records VALUES ('\xe28d7eb35ce44d950128a97eaf3598ea5d80e0d338d93bfe8ee6333004322b57', 'release-signature', 18, 1803915273000, '{"kind":"release-signature","key":"0.6.0/7b3b91b68c4a994b","counter":1798731273329,"nodeId":"n1","value":{"jws":"eyJhbGciOiJFUzI1NiIsImtpZCI6IjdiM2I5MWI2OGM0YTk5NGIifQ.cGlrbyByZWxlYXNlIG1hbmlmZXN0IDEKeyJ2ZXJzaW9uIjoiMC42LjAiLCJmaWxlcyI6W3sibmFtZSI6InBpa29fMC42LjAuY2pzIiwicGxhdGZvcm0iOiJub2RlIiwic2l6ZSI6Mzk1NjY0NSwic2hhMjU2IjoiZWZhYTNlOGIwYmZmNjAxZmViNmFmOWFiNDg5OTgzMTk2OWFhYTY3YTBkY2E3MTY4Yjc5ZTAxMjgzZmZiMzg5MSJ9XSwiZXhwIjoxODAxMzIzMjczfQ.XQ9bR1ekSe3ag4Bbe85dyRMvAEqnmQbgOT_dXZcVli4hg0V7VF9sziy-0-9gO02WSVThd4vqIRIAvCIjLij7tw","endsAtMs":1801323273000},"expiresAtMs":1803915273000,"keptUntilMs":1803915273000}');
INSERT INTO public.piko_records VALUES ('\xab6875ce313436a8c280bc131801d411defebda029bcce8232d62551e256536f', 'rollout', 19, NULL, '{"kind":"rollout","key":"canary","counter":1798731273396,"nodeId":"n1","value":{"version":"0.6.0","percent":100,"paused":false,"attempt":1}}');
INSERT INTO public.piko_records VALUES ('\x1c0a087034de6d1827b76c93dedf291e1f950cf0152aae15a72287c64457ab04', 'rollout', 20, NULL, '{"kind":"rollout","key":"default","counter":1798731273420,"nodeId":"n1","value":{"version":"0.6.0","percent":10,"paused":true,"attempt":0}}');
INSERT INTO public.piko_records VALUES ('\x0a5033db20727ed7e3ee02a6a19e9a0597c71f1d58386d43928829214541346e', 'agent-signing-key', 21, NULL, '{"kind":"agent-signing-key","key":"1ffe1455a2f7e277","counter":1798731273439,"nodeId":"n1","value":{"secret":"J9IEMECz3Pm7exdvZYbirD0UJljEu0pK9SR46G_KalY","createdAtMs":1798731273438}}');
INSERT INTO public.piko_records VALUES ('\xb919e0830595202208a3c44edcd1aa356227f5e95eef3c72e4f1e37341fe48e9', 'join-key', 22, 1799422473436, '{"kind":"join-key","key":"d5191777ee3bfc66","counter":1798731273443,"nodeId":"n1","value":{"hash":"d5191777ee3bfc66bb1532c694d6652334fe6c61a540fe206b839f27844be3a4","names":"pump-*","listen":["{name}","{name}--*"],"shared":["pumps"],"reenroll":"approve","uses":10,"tenantId":"","labels":{"site":"north"},"needsApproval":true,"createdAtMs":1798731273436,"endsAtMs":1798817673436},"expiresAtMs":1799422473436,"keptUntilMs":1799422473436}');
INSERT INTO public.piko_records VALUES ('\xad37d46cc5afb1138ced636f12a86ad2c2c3665e31bdebc39e2855bde7f50e73', 'join-key', 23, 1799422473457, '{"kind":"join-key","key":"caf2d5e8136761a4","counter":1798731273460,"nodeId":"n1","value":{"hash":"caf2d5e8136761a498539335efc4b0c566acaa71d0897c7afd03b5a0270e5451","names":"till-1","listen":["{name}","{name}-*"],"shared":[],"reenroll":"never","uses":1,"tenantId":"acme","labels":{},"needsApproval":true,"tenantIncarnation":"900c5ef8-ed80-40ff-a9f4-8c384eb7cfd0","createdAtMs":1798731273457,"endsAtMs":1798817673457},"expiresAtMs":1799422473457,"keptUntilMs":1799422473457}');
INSERT INTO public.piko_records VALUES ('\xa7d5e5b6189e15a7bd214ef7ecd4a575d20f73d949f232ce50fbb4658b9be8a3', 'agent', 24, NULL, '{"kind":"agent","key":"acme/till-1","counter":1798731274065,"nodeId":"n1","value":{"publicKey":"4WTs8eaBW2dxOFlFV-TfEO9JjPI3a-I_PqCvUPOJ_-8","state":"pending","labels":{},"listen":["till-1","till-1-*"],"joinKeyId":"caf2d5e8136761a4","enrolledAtMs":1798731274029,"tenantIncarnation":"900c5ef8-ed80-40ff-a9f4-8c384eb7cfd0","waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\xe6d179cc0849602e010d5cb8ac22bf413eb08e581e80e9d56679cc1d057c26ef', 'agent', 25, NULL, '{"kind":"agent","key":"pump-5","counter":1798731277543,"nodeId":"n1","value":{"publicKey":"xy6Uv3VbSE1byR8QDA5moN3fa1dTAwTkZuN9bZTzFUA","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"d5191777ee3bfc66","enrolledAtMs":1798731277519,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x688def6e2f97ee6920b746916a0e75ce3ed770828eb0b04f494f34bed4a5198d', 'agent', 26, NULL, '{"kind":"agent","key":"pump-3","counter":1798731275839,"nodeId":"n1","value":{"publicKey":"KF2TpwT78A_952is7Pm4LREgpRyb__tIKu48ZNkgXrc","state":"removed","labels":{"site":"north"},"listen":["pump-3","pump-3--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"d5191777ee3bfc66","enrolledAtMs":1798731275796,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x12b0b27e64a4484ad748ff9754d38da4e155c0b5ae588117e18706095bc609b8', 'agent', 27, 1801323277632, '{"kind":"agent","key":"pump-4","counter":1798731277709,"nodeId":"n1","keptUntilMs":1801323277632}');
INSERT INTO public.piko_records VALUES ('\xc5408102b41ff15ad141514f71baccdafd8b8108f389509d9b13703d608b7f66', 'agent', 28, NULL, '{"kind":"agent","key":"pump-6","counter":1798731278192,"nodeId":"n1","value":{"publicKey":"f73zD3XdhWALwqVK0ALhY7RugNlDxWHmXp0OaF27jCQ","state":"approved","labels":{"site":"north"},"listen":["pump-6","pump-6--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"d5191777ee3bfc66","enrolledAtMs":1798731278170}}');
INSERT INTO public.piko_records VALUES ('\x2171baf6bf4ddbefe2450b00f07d2abbcee12fc05bfb8768462b3a9a14890438', 'agent', 29, NULL, '{"kind":"agent","key":"pump-1","counter":1798731282148,"nodeId":"n1","value":{"publicKey":"sjrDflBmlIXmKl2AU3FQqzh7NAVTD6svZhRrBsnywUU","state":"approved","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"d5191777ee3bfc66","enrolledAtMs":1798731282120}}');
INSERT INTO public.piko_records VALUES ('\xf3cc15bc44bf48793822ef3ba0f840f005c2208428fb446187387b3730bddd75', 'agent', 30, NULL, '{"kind":"agent","key":"pump-2","counter":1798731274953,"nodeId":"n1","value":{"publicKey":"-EQaHb78T6bHDKSEN6DkrFP_zhE1Sp81bLCy7vouDKQ","state":"approved","labels":{"site":"north"},"listen":["pump-2","pump-2--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"d5191777ee3bfc66","enrolledAtMs":1798731274905}}');
INSERT INTO public.piko_records VALUES ('\x3dc97d14e40c557ca2e6c592e1842e05e109b4da79bf884a07bb723ff0ffe934', 'agent-removal', 31, NULL, '{"kind":"agent-removal","key":"pump-3 1798731275796","counter":1798731277573,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\xc5ba6fe69ea36514dcef1ead665ddc771b4f26c9e2afc4026ffe85641d65d0dd', 'agent-removal', 32, 1801323277643, '{"kind":"agent-removal","key":"pump-4 1798731276653","counter":1798731277643,"nodeId":"n1","keptUntilMs":1801323277643}');
INSERT INTO public.piko_records VALUES ('\xe4a669dd17271c5819faa2ff6957ae1d5e6f55e371058e55f0a091fccf3de74b', 'cleared-agent', 33, 1798904073436, '{"kind":"cleared-agent","key":"pump-4 1798731276653 _is8j0SJWY_3MIqaGv4JEohn_BcO4dZUqIBKbFXOd9U","counter":1798731277606,"nodeId":"n1","value":{"joinKeyId":"d5191777ee3bfc66"},"expiresAtMs":1798904073436,"keptUntilMs":1798904073436}');
INSERT INTO public.piko_records VALUES ('\x5d8c8d924306cbcd9a41b299099abb8b7e5587a19d438013acd67db86b8563df', 'agent-sighting', 34, NULL, '{"kind":"agent-sighting","key":"pump-1","counter":1798731289236,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"}},"atMs":1798731289222,"version":"0.6.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-1"]}}');
INSERT INTO public.piko_records VALUES ('\x9e88bf131516b0e1e3ae12d84f8dc5434ce560c899a2d58d37afaf9c5fb8580f', 'agent-sighting', 35, NULL, '{"kind":"agent-sighting","key":"pump-6","counter":1798731289236,"nodeId":"n1","value":{"update":{"group":"canary","bucket":7,"keys":["0123456789abcdef"],"failure":{"version":"9.0.0","attempt":0,"reason":"not-connected","message":"the new version did not connect – rolled back"}},"atMs":1798731281651,"version":"0.6.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-6"]}}');
INSERT INTO public.piko_records VALUES ('\xf1fb1dc7be2e547babff3ca17c4e80286657bad60366da15d727a8d90df3ff8e', 'acme-account', 36, NULL, '{"kind":"acme-account","key":"790f08cc45a77ff6c99e1afde1f90a21409633a428e27352140404270e96dc6f","counter":1798731280902,"nodeId":"n1","value":{"key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg9TMQ0X5px3rRwLGG\nr7yKq6yon0NOK50gGLXw1M3NYq6hRANCAASj+k4A9PEdkZuQ3iPZT1EigUCNJr7l\nwrnx4jH5PPJd0X9EirEURQPCTIG4UxUDBhU2W5KMphNqaW0ngsCQdm55\n-----END PRIVATE KEY-----\n","url":"https://127.0.0.1:43389/my-account/306018eb69a01d79","replacedMs":1798731280902}}');
INSERT INTO public.piko_records VALUES ('\xf95edd472bfc855a791887ff8533797a7ba46fbf677f63092467c7c97e3756d0', 'acme-request', 37, 1798817681020, '{"kind":"acme-request","key":"pump-6.piko.test","counter":1798731281020,"nodeId":"n1","value":{"id":"87776203-6930-4b3a-af0a-fc0bd536ea49","certificate":"pump-6.piko.test 0"},"expiresAtMs":1798817681020,"keptUntilMs":1798817681020}');
INSERT INTO public.piko_records VALUES ('\x5fec715105aabe6451c2328c211d7a569be3081cdb3620e7dee98d67668acb30', 'acme-request', 38, 1798817685434, '{"kind":"acme-request","key":"pump-1.piko.test","counter":1798731285434,"nodeId":"n1","value":{"id":"4e442e36-332c-4c1b-b564-3a121742b7f9","certificate":"pump-1.piko.test 1798731285286"},"expiresAtMs":1798817685434,"keptUntilMs":1798817685434}');
INSERT INTO public.piko_records VALUES ('\x2c002f33a12dd7ad461f69c4ea98caa26afcf18ca2c54fff9a274c950a7c4443', 'acme-progress', 39, 1799336080215, '{"kind":"acme-progress","key":"pump-6.piko.test","counter":1798731281587,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43389/dir","replacesMs":0,"admittedMs":1798731280215,"tenantId":"","failures":2,"challenge":"tls-alpn-01","settings":"bf6a36e222d88305be203994177f3ceb79b64402b2d19f43a4dfc4ecda91b164","validationsFullMs":1798732001012,"error":"the authority responded with 429: rateLimited: too many","retryMs":1798817681585,"failedValidations":1,"requestId":"87776203-6930-4b3a-af0a-fc0bd536ea49","isLimited":true},"expiresAtMs":1799336080215,"keptUntilMs":1799336080215}');
INSERT INTO public.piko_records VALUES ('\xd1ee7989d5e3024ecf4973456bf0a7e18cf87abd1cb97fc030b63b2c74d19ce4', 'acme-progress', 40, 4952331285000, '{"kind":"acme-progress","key":"pump-1.piko.test","counter":1798731286852,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43389/dir","admittedMs":1798731285288,"tenantId":"","challenge":"tls-alpn-01","replacesMs":4952331285000,"failures":0,"urgentRenewals":1,"askMs":1798752886852,"renewMs":1798805925088,"urgentMs":1798810482220,"explanationUrl":"https://ca.test/incident"},"expiresAtMs":4952331285000,"keptUntilMs":4952331285000}');
INSERT INTO public.piko_records VALUES ('\xd6881bc7106300f4bc62a12fe6dd5331353217d103d762908386915650b1c9d1', 'acme-progress', 41, 4952331287000, '{"kind":"acme-progress","key":"public-ann--web.piko.test","counter":1798731288947,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43389/dir","admittedMs":1798731288947,"tenantId":"","account":"ann","challenge":"tls-alpn-01","replacesMs":4952331287000,"failures":0},"expiresAtMs":4952331287000,"keptUntilMs":4952331287000}');
INSERT INTO public.piko_records VALUES ('\xe5d18f9d2277cc1b6e4c0fc031c9123b1b8d8a3e04986320f8e0c2ee7d8b7962', 'acme-progress', 42, 1799336092236, '{"kind":"acme-progress","key":"pump-2.piko.test","counter":1798731292418,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43389/dir","replacesMs":0,"admittedMs":1798731292236,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"bf6a36e222d88305be203994177f3ceb79b64402b2d19f43a4dfc4ecda91b164","orderUrl":"https://127.0.0.1:43389/my-order/b_W-RgdcEnNsCfX77SPHOj7A77RVjcXz3vTvTr4n_Co","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg3NIaQe/ElOF1YE5b\nWwcYfn1BwYkP3VTB/NrY+W7FVauhRANCAAQeS0QBzn14G9t5SoPm7BamR3PVCZDC\n6Q1Sc7YhFCF/35lheZPLb3y0WPISsRKOLzlkGaofbj5ZGcP8OyOSDptv\n-----END PRIVATE KEY-----\n","orderAccount":"0bdadfe659680b36824af64ae6ae50f4d17194b7b71a3139d0b514f6c972bfd3","orderedMs":1798731292418},"expiresAtMs":1799336092236,"keptUntilMs":1799336092236}');
INSERT INTO public.piko_records VALUES ('\x4d15a7ddf1c0de1fa44bcbf28ae92fa82da1f455cefdf1b3177faece4e421408', 'acme-progress', 43, 1799336093498, '{"kind":"acme-progress","key":"www.customer.test","counter":1798731293590,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43389/dir","replacesMs":0,"admittedMs":1798731293498,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"bf6a36e222d88305be203994177f3ceb79b64402b2d19f43a4dfc4ecda91b164","orderUrl":"https://127.0.0.1:43389/my-order/qL058yGXyZ1ioGvcxLs2uEEyb9pOwWob8DQ88IEmwtc","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg695QdwWvq519AQ0V\nErKbwxJw4RFABTa/g4xzcXO8uX6hRANCAAQexkg2ezmzQF96g0IpVKHhJKwtXt0H\nDvodUGo0BpFOcwiBdzUha07ek+RUTaZCWFSCac9q8jNJb6PM1u/cQFJg\n-----END PRIVATE KEY-----\n","orderAccount":"0bdadfe659680b36824af64ae6ae50f4d17194b7b71a3139d0b514f6c972bfd3","orderedMs":1798731293590},"expiresAtMs":1799336093498,"keptUntilMs":1799336093498}');
INSERT INTO public.piko_records VALUES ('\xab21c8ce4f0196bb3bf5b01a72be35c182c8e5f2b53285225d197b2c8433b21d', 'acme-progress', 44, 1799336093498, '{"kind":"acme-progress","key":"store.piko.test","counter":1798731293610,"nodeId":"n1","value":{"directory":"https://127.0.0.1:43389/dir","replacesMs":0,"admittedMs":1798731293498,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"bf6a36e222d88305be203994177f3ceb79b64402b2d19f43a4dfc4ecda91b164","orderUrl":"https://127.0.0.1:43389/my-order/pCYJ2-zBWIauOjIXGecEm3Wzm0b9Kbo2yxGAqFUwuT4","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgQqN8KWjU/sc3Rg6A\niaDk9wRtN/V21vJNGMs8T+dUzzqhRANCAAQfu8LYxZQ5x339zLzZmWMpxAUoh9Xf\nCFvHIc0vU/KD/ApVzmd29JbgFbQSICByA1TYb7W4z4tCkR0vL604QuAC\n-----END PRIVATE KEY-----\n","orderAccount":"0bdadfe659680b36824af64ae6ae50f4d17194b7b71a3139d0b514f6c972bfd3","orderedMs":1798731293610},"expiresAtMs":1799336093498,"keptUntilMs":1799336093498}');
INSERT INTO public.piko_records VALUES ('\x235937f27db54d78a6b6455738141415562156f3a229be420cb2b3600aae2170', 'enrollment-ledger', 45, 1798734882120, '{"kind":"enrollment-ledger","key":"last","counter":1798731282121,"nodeId":"n1","value":{"nodeId":"n1","entries":[{"key":"pump-1","agent":{"publicKey":"sjrDflBmlIXmKl2AU3FQqzh7NAVTD6svZhRrBsnywUU","state":"pending","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"d5191777ee3bfc66","enrolledAtMs":1798731282120,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}},"address":"127.0.0.1"}]},"expiresAtMs":1798734882120,"keptUntilMs":1798734882120}');
INSERT INTO public.piko_records VALUES ('\x56443a65211ecff8be61c4c05712cdf10b1762696e84a15f0fab877bf728dc81', 'agent-change', 46, NULL, '{"kind":"agent-change","key":"pump-1","counter":1798731282174,"nodeId":"n1","value":{"labels":{"site":"south"},"listen":["pump-1","pump-1--*","pumps"],"enrolledAtMs":1798731282120}}');
INSERT INTO public.piko_records VALUES ('\x32f0470f6bed6d462d065d3e3d11c54121551a7dfbca24f3bc2f3e95dcaa9991', 'acme-revocation', 47, 4952331283000, '{"kind":"acme-revocation","key":"pump-1.piko.test 1798731285286","counter":1798731285431,"nodeId":"n1","value":{"revokedMs":1798731285430},"expiresAtMs":4952331283000,"keptUntilMs":4952331283000}');
INSERT INTO public.piko_records VALUES ('\xc75f6565102fc0054ec416ebc3fd286a7a71f168d66cad96edf92b6977d4f968', 'acme-challenge', 48, 1798731892458, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-2.piko.test","counter":1798731292458,"nodeId":"n1","value":{"name":"pump-2.piko.test","keyAuthorization":"InLZBI35vw2dIFWt-L5okmZpHEWQbAbcd2FwP4S2Fro.ObFrGg-XcRpy3guprRgUTvgowugdCBwTZNIObYoyUCQ"},"expiresAtMs":1798731892458,"keptUntilMs":1798731892458}');
INSERT INTO public.piko_records VALUES ('\x34cd71b2e2d6ba0346fe8d5d5ed580376b45c6226cc5379afb0d1f7bb3cc17bb', 'acme-challenge', 49, 1798731893652, '{"kind":"acme-challenge","key":"tls-alpn-01 www.customer.test","counter":1798731293652,"nodeId":"n1","value":{"name":"www.customer.test","keyAuthorization":"L6xPBoXp7ds4fG6q2WCewxWHQUi2I7gx2JYScxxnk-8.ObFrGg-XcRpy3guprRgUTvgowugdCBwTZNIObYoyUCQ"},"expiresAtMs":1798731893652,"keptUntilMs":1798731893652}');
INSERT INTO public.piko_records VALUES ('\x47c45c9ed853b1d8d872c73bd13897705f02448b34a01e202fc4c2cd98f7ea23', 'acme-challenge', 50, 1798731893681, '{"kind":"acme-challenge","key":"tls-alpn-01 store.piko.test","counter":1798731293681,"nodeId":"n1","value":{"name":"store.piko.test","keyAuthorization":"KPVKJjaJo9bTxXjngfQb3Oc7bC33sC4dc3E5uZug7AY.ObFrGg-XcRpy3guprRgUTvgowugdCBwTZNIObYoyUCQ"},"expiresAtMs":1798731893681,"keptUntilMs":1798731893681}');
INSERT INTO public.piko_records VALUES ('\x7b249589a56344b8b3255ead2c8af4d96ad0e912772c9e81ae68b30035603030', 'acme-challenge', 51, 1798731885620, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-1.piko.test","counter":1798731285967,"nodeId":"n1","value":{"name":"pump-1.piko.test","keyAuthorization":"PrMiVXZBAeQED_Gc4BtqmYP-TW_6yYf11zQsKl3SXNk.ObFrGg-XcRpy3guprRgUTvgowugdCBwTZNIObYoyUCQ"},"expiresAtMs":1798731285966,"keptUntilMs":1798731885620}');
INSERT INTO public.piko_records VALUES ('\x259a3d08b52dd09cdee989dc5ecfb331c41aabb1d4a517dd1d8602ce2fc9097c', 'acme-challenge', 52, 1798731887917, '{"kind":"acme-challenge","key":"tls-alpn-01 public-ann--web.piko.test","counter":1798731288225,"nodeId":"n1","value":{"name":"public-ann--web.piko.test","keyAuthorization":"AwNQlARJPQX7PUbpQsBZ0rUgvy1X4aSeHlzZEOh0Lj0.ObFrGg-XcRpy3guprRgUTvgowugdCBwTZNIObYoyUCQ"},"expiresAtMs":1798731288224,"keptUntilMs":1798731887917}');
INSERT INTO public.piko_records VALUES ('\x69078d3f15fbb97e204bef51c9737f5001d866d25dd1b220892b2b8f8957df96', 'acme-certificate', 53, 4952331285000, '{"kind":"acme-certificate","key":"pump-1.piko.test","counter":1798731286728,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBlTCCATygAwIBAgIIaDU3T+z5n+cwCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSA0YWJmYzIwIBcNMjYxMjMxMTUzNDQ2WhgP\nMjEyNjEyMDcxNTM0NDVaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAQZtRv+\nWUrliCuLife5SXKDdzExY7C/bLN8o/SSSxpzpn0iHKzjQIpFrFhC2RL67r2IEoIU\n0T0b98nj09vvclyyo3YwdDAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBQMbsm2q+6WDaeGZgmFY5ED\nRmiO2jAeBgNVHREBAf8EFDASghBwdW1wLTEucGlrby50ZXN0MAoGCCqGSM49BAMC\nA0cAMEQCIAqsP5/Sz5EbhVKpCk9ixSK/UczvX/rh9VEqVs6yfklOAiBs3Am2cKsf\nX+2GmqNVvzzJQZSbFoJCM+wJXYKvm/o3dg==\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBuTCCAV6gAwIBAgIIeDqX1k0M/4wwCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNjdjMzUwMCAXDTI2MTIzMTE1MzQyOFoYDzIwNTYxMjMx\nMTUzNDI4WjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDRhYmZj\nMjBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABD4L6G/Tz4kOeAT6RH/6ybCAsRn6\ndBZ9djnXK4v8i937sxVgkHZCkfTheEzfmLSoOO2vtWL4atbmznBwEjk5ekijeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBQMbsm2q+6WDaeGZgmFY5EDRmiO2jAfBgNVHSMEGDAW\ngBQmm4CW3WbPtevw4QkyotEjon1zAzAKBggqhkjOPQQDAgNJADBGAiEA6zI8q4Qf\nuO7H9q3GhdPaJQ0hHNED4GJISX7GJt5r324CIQDgkEHzfmH4ilryMle1Z7TDopCk\n5y25AEdXTRzZBya2DA==\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg0pMZY0N3wttJgPf6\ns3EKcPfg6dRImhhk89mT/anG3iahRANCAAQZtRv+WUrliCuLife5SXKDdzExY7C/\nbLN8o/SSSxpzpn0iHKzjQIpFrFhC2RL67r2IEoIU0T0b98nj09vvclyy\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:43389/dir","notBeforeMs":1798731286000,"notAfterMs":4952331285000,"receivedMs":1798731286728,"earlierMs":[1798731285286]},"expiresAtMs":4952331285000,"keptUntilMs":4952331285000}');
INSERT INTO public.piko_records VALUES ('\x0a14a9d81adc2c456877481ee9aa649fdd6e4267c38e1af70cd7cad25713f046', 'acme-certificate', 54, 4952331287000, '{"kind":"acme-certificate","key":"public-ann--web.piko.test","counter":1798731288940,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBoDCCAUWgAwIBAgIIaZs8FrzOLNswCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSA0YWJmYzIwIBcNMjYxMjMxMTUzNDQ4WhgP\nMjEyNjEyMDcxNTM0NDdaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAR3CaMn\nVoKDrCLISaG+3qyL8oamX2CQB+Of7NBrrfOiJ/Bbxtxu2HApRGnbl+46ZdmadrTM\ni8IQWyX5ZsTzLlI5o38wfTAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBQMbsm2q+6WDaeGZgmFY5ED\nRmiO2jAnBgNVHREBAf8EHTAbghlwdWJsaWMtYW5uLS13ZWIucGlrby50ZXN0MAoG\nCCqGSM49BAMCA0kAMEYCIQCig+Mi54mvKxdep+C164tUkumMS0dkAZnOgH+abz4h\nsgIhANAHoXpv5RaxgGrmePM471XTgss88+uVyRki862N9QQb\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBuTCCAV6gAwIBAgIIeDqX1k0M/4wwCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNjdjMzUwMCAXDTI2MTIzMTE1MzQyOFoYDzIwNTYxMjMx\nMTUzNDI4WjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDRhYmZj\nMjBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABD4L6G/Tz4kOeAT6RH/6ybCAsRn6\ndBZ9djnXK4v8i937sxVgkHZCkfTheEzfmLSoOO2vtWL4atbmznBwEjk5ekijeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBQMbsm2q+6WDaeGZgmFY5EDRmiO2jAfBgNVHSMEGDAW\ngBQmm4CW3WbPtevw4QkyotEjon1zAzAKBggqhkjOPQQDAgNJADBGAiEA6zI8q4Qf\nuO7H9q3GhdPaJQ0hHNED4GJISX7GJt5r324CIQDgkEHzfmH4ilryMle1Z7TDopCk\n5y25AEdXTRzZBya2DA==\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgL9q0sCsv7UGZuZMq\nzoZsQlkgEp7DWziVHX8Ox2A5zXWhRANCAAR3CaMnVoKDrCLISaG+3qyL8oamX2CQ\nB+Of7NBrrfOiJ/Bbxtxu2HApRGnbl+46ZdmadrTMi8IQWyX5ZsTzLlI5\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:43389/dir","notBeforeMs":1798731288000,"notAfterMs":4952331287000,"receivedMs":1798731288940,"earlierMs":[]},"expiresAtMs":4952331287000,"keptUntilMs":4952331287000}');
INSERT INTO public.piko_records VALUES ('\xb6eb8fe9c4bb69bdf5b6f55ad218b3310f9cb1c64be785cd486a286ae8777137', 'agent-candidate', 55, 1798733991386, '{"kind":"agent-candidate","key":"pump-5","counter":1798731291387,"nodeId":"n1","value":{"agent":{"publicKey":"zil-XgmXedydgEK-VtDn_GzhjesC6QLZyxCGsMgTGMg","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyNames":"pump-*","joinKeyId":"d5191777ee3bfc66","enrolledAtMs":1798731277519,"waiting":{"cause":"reimaged","address":"127.0.0.1","platform":"linux-x64"}},"replaces":"xy6Uv3VbSE1byR8QDA5moN3fa1dTAwTkZuN9bZTzFUA","presented":"d5191777ee3bfc66"},"expiresAtMs":1798733991386,"keptUntilMs":1798733991386}');
INSERT INTO public.piko_records VALUES ('\x8b00eccad939bfa6ea76b7167ecb66ff57b316ff96c9f11ced64b6204112bf8a', 'lease', 56, 1798817702231, '{"kind":"lease","key":"acme","counter":1798731292231,"nodeId":"n1","value":{"holder":"n1","untilMs":1798731302231},"expiresAtMs":1798817702231,"keptUntilMs":1798817702231}');


--
-- Data for Name: piko_usage; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_usage VALUES ('2026-12-31T15.284044e584666c22', 'n1', 1798731269742, NULL, 9677, '{"sinceMs":1798731269742,"tenants":[["",[0,0,0,0,0],[["pump-6",[0,0,0,0,2120]],["public-ann--web",[0,0,0,0,1570]],["pump-1",[3,258,15,70,5641]]]]],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-31T15.7fddc6526292cc72', 'n1', 1798731290841, 1798731290929, 0, '{"sinceMs":1798731290841,"tenants":[],"openAtMs":1798731290929,"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-31T15.9021c3769daf6381', 'n2', 1798731270504, NULL, 0, '{"sinceMs":1798731270504,"tenants":[],"nodeId":"n2"}');
INSERT INTO public.piko_usage VALUES ('2026-12-31T15.eeab660c91c1fa0e', 'n1', 1798731295984, NULL, 0, '{"sinceMs":1798731295984,"tenants":[],"nodeId":"n1"}');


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

\unrestrict EpOfiC2HOXLnqiP7cExbiWhq3wwPpeEgmx4gxqBZuedkpg2ro2SfJ5RcAAlcnXP

